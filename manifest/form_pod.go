package manifest

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A podScan is a static pod and its etcd container.
type podScan struct {
	*yamlDoc
	container *yaml.Node
	firstFlag int // 1 if the command line starts with the program, otherwise 0
}

// scanStaticPod finds the settings in the flags and variables of the etcd container.
func scanStaticPod(s *source) error {
	doc, err := parseYAML(s, "the kubelet")
	if err != nil {
		return err
	}
	p := &podScan{yamlDoc: doc}
	p.container, err = etcdContainer(p.root)
	if err := cmp.Or(checkKind(p.root), checkPodType("", p.root, podSchema), err); err != nil {
		return err
	}
	s.pod, s.insert, s.complete = p, p.insertSetting, p.complete
	if v := imageVersion(scalar(child(p.container, "image"))); inTables(v) {
		s.version = v
	}
	words := p.words()
	if len(words) == 0 && !hasSettings(p.container) {
		return fault(p.container.Line, "has no command: etcd would start with its image's settings")
	}
	if len(words) > 0 && (len(items(child(p.container, "command"))) > 0 || !strings.HasPrefix(words[0].text, "-")) {
		p.firstFlag = 1
		p.fail(checkProgram(words[0], fmt.Sprintf("container %q", nameOf(p.container))))
	}
	s.settings, _, err = parseFlags(words[p.firstFlag:])
	return cmp.Or(p.err, err, s.addVariables(mapped(filter(items(child(p.container, "env")), isSettingVariable), p.variable)))
}

func checkKind(root *yaml.Node) error {
	switch kind, api := child(root, "kind"), child(root, "apiVersion"); {
	case root.Kind != yaml.MappingNode:
		return fault(root.Line, "is not a pod but %s", typeOf(root))
	case scalar(kind) != "Pod":
		return fault(cmp.Or(kind, root).Line, "is not a pod: kind is %q", scalar(kind))
	case scalar(api) != "v1":
		return fault(cmp.Or(api, root).Line, "is not a pod: apiVersion is %q, not v1", scalar(api))
	}
	return nil
}

const mirrorWhy = "is set by the kubelet on the copy of a static pod in the API server, and the kubelet does not start such a copy"

func isKubeletAnnotation(key string) bool { return strings.HasPrefix(key, "kubernetes.io/config.") }

// refuseMirror refuses a pod that was saved with "kubectl get".
func (p *podScan) refuseMirror() error {
	for _, e := range entries(child(p.root, "metadata", "annotations")) {
		if isKubeletAnnotation(e.key.Value) {
			return fault(e.key.Line, "annotation %s %s: use the file from the node's manifest directory, or Read and Render this one", e.key.Value, mirrorWhy)
		}
	}
	return nil
}

// etcdContainer finds the container that runs the etcd server. It tries, in this order: the
// program, the container's name, a wrapper that starts etcd, and etcd's environment variables.
func etcdContainer(root *yaml.Node) (*yaml.Node, error) {
	containers := child(child(root, "spec"), "containers")
	all := items(containers)
	if len(all) == 0 {
		return nil, fault(cmp.Or(containers, root).Line, "is not a pod: it has no containers")
	}
	for _, isEtcd := range []func(*yaml.Node) bool{runsEtcd, isNamedEtcd, wrapsEtcd, hasSettings} {
		switch running := filter(all, isEtcd); len(running) {
		case 0:
		case 1:
			return running[0], nil
		default:
			return nil, fault(running[1].Line, "has two etcd containers, %q and %q, the first in line %d",
				nameOf(running[0]), nameOf(running[1]), running[0].Line)
		}
	}
	return nil, fault(containers.Line, "has no etcd container")
}

func isNamedEtcd(container *yaml.Node) bool { return nameOf(container) == podName }

// wrapsEtcd reports whether the container starts etcd through a shell or another wrapper.
func wrapsEtcd(container *yaml.Node) bool {
	words := commandWords(container)
	return len(words) > 1 && isWrapper(scalar(words[0])) && slices.ContainsFunc(words[1:], func(n *yaml.Node) bool {
		return etcdWord.MatchString(scalar(n))
	})
}

// etcdWord matches the program etcd in a script. It excludes etcdctl and directories named etcd.
var etcdWord = regexp.MustCompile(`(^|[\s;&|/])etcd($|[\s;&|])`)

func hasSettings(container *yaml.Node) bool {
	return len(commandWords(container)) == 0 && slices.ContainsFunc(items(child(container, "env")), isSettingVariable)
}

// isWrapper reports whether program runs another program given in its arguments.
func isWrapper(program string) bool {
	return slices.Contains(wrappers, path.Base(program))
}

var wrappers = []string{
	"sh", "bash", "ash", "dash", "ksh", "zsh", "busybox", "env", "nice", "ionice", "nohup", "timeout", "taskset", "numactl", "setpriv",
	"chroot", "su-exec", "gosu", "tini", "dumb-init", "catatonit", "exec", "flock", "kube-log-runner", "go-runner", "systemd-cat",
}

// runsEtcd reports whether the container's command is an etcd server. The gateway and the gRPC
// proxy do not count.
func runsEtcd(container *yaml.Node) bool {
	words := commandWords(container)
	if len(words) == 0 || path.Base(scalar(words[0])) != "etcd" {
		return false
	}
	return len(words) < 2 || !slices.Contains([]string{"gateway", "grpc-proxy"}, scalar(words[1]))
}

func commandWords(container *yaml.Node) []*yaml.Node {
	return append(slices.Clone(items(child(container, "command"))), items(child(container, "args"))...)
}

func isSettingVariable(item *yaml.Node) bool {
	f := variableSetting(nameOf(item), "", 0)
	return f.isKnown() || f.name == "config-file"
}

// checkProgram refuses any program except etcd.
func checkProgram(program word, place string) error {
	if isWrapper(program.text) {
		return fault(program.line, "starts etcd through %s: its arguments cannot be parsed; name etcd itself as the command", program.text).wrapping(ErrShell)
	}
	return onlyIf(path.Base(program.text) != "etcd", fault(program.line, "%s starts %s, not etcd%s", place, program.text, unexpanded(program.text)))
}

// words returns the current command line of the container.
func (p *podScan) words() []word { return mapped(commandWords(p.container), p.word) }

var podReference = regexp.MustCompile(`(?s)\$\(.*\)`)

// word converts a YAML scalar, in which the kubelet expands $(NAME) and $$, to an argument. n may be nil.
func (p *podScan) word(n *yaml.Node) word {
	w := word{text: scalar(n), line: cmp.Or(n, p.container).Line, remove: func() { p.delete(n) }}
	if w.dynamic = podReference.MatchString(strings.ReplaceAll(w.text, "$$", "")); !w.dynamic {
		w.text = strings.ReplaceAll(w.text, "$$", "$")
	}
	w.set = func(text string, dynamic bool) { p.setText(n, cmp.Or(only(dynamic, text), escapeExpansion(text))) }
	w.append = func(text string) {
		if list, i := p.locate(n); list != nil {
			p.insertAt(list, i+1, p.quoteLike(n, escapeExpansion(text)))
		}
	}
	return w
}

// variable returns the setting in an item of the container's env.
func (p *podScan) variable(item *yaml.Node) fileSetting {
	w := p.word(child(item, "value"))
	f := variableSetting(nameOf(item), w.text, item.Line)
	f.dynamic = w.dynamic || child(item, "valueFrom") != nil
	f.none = f.none && !f.dynamic
	f.remove = func() { p.delete(item) }
	f.write = func(flag, value string) {
		if p.setText(child(item, "name"), variable(flag)); value != w.text {
			w.set(value, false)
		}
	}
	return f
}

// insertSetting adds a flag, or a variable if the container has no command line.
func (p *podScan) insertSetting(flag, value string) {
	if words := p.words(); len(words) > 0 {
		insertFlag(words, p.firstFlag, flag, value)
		return
	}
	env := resolveAlias(child(p.container, "env"))
	item := yamlMap{{"name", variable(flag)}, {"value", escapeExpansion(value)}}
	names := mapped(items(env), func(n *yaml.Node) string { return only(isSettingVariable(n), nameOf(n)) })
	p.insertAt(env, neighbour(names, variable(flag))+1, cmp.Or(only(env != nil && isFlow(env), flowText(item)), blockText(item)))
}

// A mount is a volume mount of the etcd container.
type mount struct {
	Volume
	mountPath, hostPath *yaml.Node // hostPath is nil for other types of volumes
	subPath             string
}

func (p *podScan) mounts() []mount {
	sources := map[string]*yaml.Node{}
	for _, v := range items(child(p.root, "spec", "volumes")) {
		sources[nameOf(v)] = child(v, "hostPath")
	}
	return mapped(items(child(p.container, "volumeMounts")), func(n *yaml.Node) mount {
		source := sources[nameOf(n)]
		m := mount{mountPath: cmp.Or(child(n, "mountPath"), n), hostPath: child(source, "path"), subPath: scalar(child(n, "subPath"))}
		_, readOnly := typed(child(n, "readOnly"))
		m.Volume = Volume{Name: nameOf(n), HostPath: path.Clean(scalar(m.hostPath)), ReadOnly: readOnly == "true"}
		m.Type = notDefault(cmp.Or(scalar(child(source, "type")), UntypedHostPath), defaultHostPath)
		m.MountPath = notDefault(path.Clean(scalar(m.mountPath)), m.HostPath)
		return m
	})
}
