package manifest

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"

	"github.com/etcdjoin/etcdjoin/version"
)

// image replaces the pod's image, which must match the target release afterwards.
func (m *migrator) image(to Migration) {
	n := child(m.pod.container, "image")
	line, old := cmp.Or(n, m.pod.container).Line, scalar(n)
	switch is := imageVersion(cmp.Or(to.Image, old)); {
	case to.KeepImage:
		m.fail(onlyIf(to.Image != "", fault(line, "cannot both keep and replace its image: set only one of Migration.Image and KeepImage")))
	case to.Image == "" && (is.IsZero() || !sameRendering(is, m.to)):
		m.fail(fault(line, "has image %q, which would start with the settings of etcd %s: the migration needs an Image, or KeepImage", old, m.to))
	case !is.IsZero() && !sameRendering(is, m.to):
		m.fail(fault(line, "cannot have image %s for etcd %s%s", to.Image, m.to, firstDifference(is, m.to)))
	case n == nil:
		m.fail(fault(line, "has no image to change"))
	case to.Image != "" && to.Image != old:
		m.changes = append(m.changes, Change{Kind: Reimaged, Setting: "image", From: old, To: to.Image, Why: "set by Migration.Image"})
		m.pod.update("image", n, old, to.Image)
	}
}

var livezOrReadyz = regexp.MustCompile(`^/(livez|readyz)($|[/?])`)

// probe replaces /livez and /readyz for releases that lack them. If the release has
// no suitable path, the probe checks the peer port. All releases serve /health.
func (m *migrator) probe(name string) {
	get := child(m.pod.container, name, "httpGet")
	from, to := scalar(child(get, "path")), cmp.Or(only(name == "readinessProbe", readyPath(m.to)), livePath(m.to))
	if !livezOrReadyz.MatchString(from) || m.to.Can(version.LivezReadyz) || !m.start(fileSetting{label: name, line: get.Line}) {
		return
	}
	peer := firstURL(splitList(m.get(listenPeer).value))
	switch probe, i := m.pod.locate(get); {
	case to != "":
		m.pod.setText(child(get, "path"), to)
	case peer == nil:
		m.refuse(fmt.Sprintf("requests %s, which etcd %s does not serve, and there is no listen-peer-urls to probe instead", from, m.to))
	case probe != nil:
		t := targetAt(peer, "")
		to = "port " + strconv.Itoa(t.port)
		m.pod.insertAt(probe, i+1, m.pod.quoteLike(probe, "tcpSocket")+": "+flowText(yamlMap{{"host", t.host}, {"port", t.port}}))
		m.pod.delete(probe.Content[i-1])
	}
	m.changes = append(m.changes, Change{Kind: Probed, Setting: name, From: from, To: to, Why: "etcd " + m.to.String() + " does not serve " + from})
}
