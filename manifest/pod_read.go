package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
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
		if p.setText(child(item, "name"), setting.Variable(flag)); value != w.text {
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
	item := yamlMap{{"name", setting.Variable(flag)}, {"value", escapeExpansion(value)}}
	names := mapped(items(env), func(n *yaml.Node) string { return only(isSettingVariable(n), nameOf(n)) })
	p.insertAt(env, neighbour(names, setting.Variable(flag))+1, cmp.Or(only(env != nil && isFlow(env), flowText(item)), blockText(item)))
}

// A mount is a volume mount of the etcd container.
type mount struct {
	Volume
	mountPath, hostPath  *yaml.Node // hostPath is nil for other types of volumes
	subPath, subPathExpr string
}

func (p *podScan) mounts() []mount {
	sources := map[string]*yaml.Node{}
	for _, v := range items(child(p.root, "spec", "volumes")) {
		sources[nameOf(v)] = child(v, "hostPath")
	}
	return mapped(items(child(p.container, "volumeMounts")), func(n *yaml.Node) mount {
		source := sources[nameOf(n)]
		m := mount{mountPath: cmp.Or(child(n, "mountPath"), n), hostPath: child(source, "path"), subPath: scalar(child(n, "subPath"))}
		m.subPathExpr = scalar(child(n, "subPathExpr"))
		_, readOnly := typed(child(n, "readOnly"))
		m.Volume = Volume{Name: nameOf(n), HostPath: path.Clean(scalar(m.hostPath)), ReadOnly: readOnly == "true"}
		m.Type = notDefault(cmp.Or(scalar(child(source, "type")), UntypedHostPath), defaultHostPath)
		m.MountPath = notDefault(path.Clean(scalar(m.mountPath)), m.HostPath)
		return m
	})
}

// complete fills Spec.Pod and the version, and reports what rendering the Spec would lose.
func (p *podScan) complete(r *Reading) error {
	s := &r.Spec
	s.Pod = p.fields()
	s.Version = imageVersion(s.Pod.Image)
	p.placeVolumes(s)
	versioned := *s
	if s.Version.IsZero() {
		versioned.Version = newest // only old patch releases have other probes
	}
	if n := p.clientURLAnnotation(); n != nil { // both forms are equivalent
		versioned.Pod = s.Pod.annotated(clientURLsKey, scalar(n))
	}
	full, _ := versioned.resolve()
	podDiff{r, resolveAlias(p.container), strconv.Itoa(full.probesFor().ready.port)}.compare("", p.root, podTree(&full))
	slices.SortStableFunc(r.Unplaced, func(a, b Unplaced) int { return a.Line - b.Line })
	return nil
}

// clientURLAnnotation returns kubeadm's annotation if it has the first advertised client URL or all
// of them; otherwise nil.
func (p *podScan) clientURLAnnotation() *yaml.Node {
	n := child(p.root, "metadata", "annotations", clientURLsKey)
	annotated, urls := setting.SplitList(scalar(n)), setting.SplitList(p.get(advertiseClient).value)
	if len(urls) > 0 && (slices.Equal(annotated, urls) || slices.Equal(annotated, urls[:1])) {
		return n
	}
	return nil
}

// fields returns the fields of a Pod, except the volumes. Defaults are left empty.
func (p *podScan) fields() Pod {
	meta, spec := child(p.root, "metadata"), child(p.root, "spec")
	none := func(_, _ string) bool { return false }
	derived := p.clientURLAnnotation() != nil && !p.get(advertiseClient).dynamic
	pod := Pod{
		Image:           scalar(child(p.container, "image")),
		ImagePullPolicy: notDefault(p.pullPolicy(), "IfNotPresent"),
		Name:            notDefault(nameOf(meta), podName),
		Namespace:       notDefault(cmp.Or(scalar(child(meta, "namespace")), "default"), podNamespace),
		Labels:          stringsOf(child(meta, "labels"), func(k, _ string) bool { return k == "component" || k == "tier" }),
		Annotations:     stringsOf(child(meta, "annotations"), func(k, _ string) bool { return isKubeletAnnotation(k) || k == clientURLsKey && derived }),
		PriorityClass:   notDefault(scalar(child(spec, "priorityClassName")), nodeCritical),
		Requests:        stringsOf(child(p.container, "resources", "requests"), none),
		Limits:          stringsOf(child(p.container, "resources", "limits"), none),
	}
	if p.firstFlag > 0 {
		pod.Program = notDefault(scalar(commandWords(p.container)[0]), "etcd")
	}
	if pod.Requests == nil {
		pod.Requests = map[string]string{}
	} else if maps.Equal(pod.Requests, Pod{}.requests()) {
		pod.Requests = nil
	}
	if n, err := strconv.Atoi(scalar(child(spec, "priority"))); err == nil && (pod.PriorityClass != "" || n != nodeCriticalNumber) {
		pod.Priority = &n
	}
	for _, item := range filter(items(child(p.container, "env")), isOwnVariable) {
		pod.Env = append(pod.Env, EnvVar{nameOf(item), scalar(child(item, "value"))})
	}
	failures, _ := strconv.Atoi(scalar(child(p.container, "startupProbe", "failureThreshold")))
	if scalar(child(p.container, "startupProbe", "periodSeconds")) == strconv.Itoa(probePeriod) && failures*probePeriod != defaultStartupSeconds {
		pod.StartupSeconds = failures * probePeriod
	}
	return pod
}

// pullPolicy returns the container's imagePullPolicy, or Kubernetes' default: an unpinned image is
// pulled at each start.
func (p *podScan) pullPolicy() string {
	if policy := scalar(child(p.container, "imagePullPolicy")); policy != "" {
		return policy
	}
	image := scalar(child(p.container, "image"))
	name := image[strings.LastIndexByte(image, '/')+1:]
	if !strings.Contains(image, "@") && (strings.HasSuffix(name, ":latest") || !strings.Contains(name, ":")) {
		return "Always"
	}
	return "IfNotPresent"
}

func notDefault(v, def string) string { return only(v != def, v) }

// stringsOf returns the scalars of a mapping, except those that omit selects; nil if none remain.
func stringsOf(n *yaml.Node, omit func(key, value string) bool) (m map[string]string) {
	for _, e := range entries(n) {
		if value := resolveAlias(e.value); value.Kind == yaml.ScalarNode && !omit(e.key.Value, value.Value) {
			m = withEntry(m, e.key.Value, value.Value)
		}
	}
	return m
}

// isOwnVariable reports whether a variable belongs in Pod.Env: it has a plain value and is not an
// etcd setting.
func isOwnVariable(item *yaml.Node) bool {
	value := scalar(child(item, "value"))
	return nameOf(item) != "" && child(item, "valueFrom") == nil && !isSettingVariable(item) &&
		(value == "" || setting.PlainText(value) == nil)
}

// placeVolumes adds the host path mounts that the Spec would not render by itself.
// It needs two rounds, because an added volume can displace a default one.
func (p *podScan) placeVolumes(s *Spec) {
	mounts := p.mounts()
	for range 2 {
		rendered := map[Volume]bool{}
		for _, v := range (&resolved{Spec: *s}).allVolumes() {
			rendered[v] = true
		}
		for _, m := range mounts {
			if m.hostPath != nil && !rendered[m.Volume] {
				s.Pod.Volumes = append(s.Pod.Volumes, m.Volume)
			}
		}
	}
}

// A podDiff reports the parts of a pod that the rendered pod lacks, except settings.
type podDiff struct {
	*Reading
	container *yaml.Node
	port      string // the number of probePort; older kubeadm releases wrote it instead of the name
}

const notInSpec = "cannot be stored in a Spec"

func (d podDiff) compare(where string, n *yaml.Node, rendered any) {
	kind, value := typed(n)
	if strings.HasSuffix(where, ".mountPath") || strings.HasSuffix(where, ".hostPath.path") {
		value = path.Clean(value)
	}
	m, isMap := rendered.(yamlMap)
	seq, isSeq := rendered.(yamlSeq)
	_, isText := rendered.(string)
	switch {
	case rendered == nil:
		d.unplaced(n.Line, where, notInSpec)
	case isMap && kind == aMapping:
		d.compareMap(where, n, m)
	case isSeq && kind == aList:
		d.compareSeq(where, n, seq)
	case isMap || isSeq:
		d.unplaced(n.Line, where, "is %s, not %s", kind, cmp.Or(only(isMap, "a mapping"), "a list"))
	case rendered == probePort && value == d.port:
	case value != fmt.Sprint(rendered) || !isText && kind == aText:
		d.unplaced(n.Line, where, "would be rendered as %v", rendered)
	}
}

func (d podDiff) compareMap(where string, n *yaml.Node, m yamlMap) {
	rendered := m.byKey()
	for _, e := range entries(n) {
		key := e.key.Value
		switch path := strings.TrimPrefix(where+"."+key, "."); {
		case resolveAlias(n) == d.container && (key == "command" || key == "args" || key == "env"):
			for i, item := range items(e.value) {
				if nameOf(item) != "" && !isSettingVariable(item) && !isOwnVariable(item) {
					d.unplaced(item.Line, fmt.Sprintf("%s[%d] (%s)", path, i, nameOf(item)), notInSpec)
				}
			}
		case rendered[key] != nil:
			d.compare(path, e.value, rendered[key])
		case path == "metadata.annotations":
			d.compareMap(path, e.value, nil)
		case isKubeletAnnotation(key):
			d.unplaced(e.key.Line, path, mirrorWhy)
		case !isEmptyOrDefault(key, e.value, 8):
			d.unplaced(e.key.Line, path, notInSpec)
		}
	}
}

// compareSeq matches items by name and mount path.
func (d podDiff) compareSeq(where string, n *yaml.Node, seq yamlSeq) {
	rendered := map[[2]any]any{}
	for _, item := range seq {
		if m, ok := item.(yamlMap); ok && where != "spec.containers" {
			fields := m.byKey()
			rendered[[2]any{fields["name"], cmp.Or(fields["mountPath"], any(path.Clean("")))}] = m
		}
	}
	for i, item := range items(n) {
		match := rendered[[2]any{nameOf(item), path.Clean(scalar(child(item, "mountPath")))}]
		if resolveAlias(item) == d.container {
			match = seq[0]
		}
		d.compare(fmt.Sprintf("%s[%d]", where, i), item, match)
	}
}

// kubernetesDefaults holds the values that Kubernetes uses for omitted pod fields.
var kubernetesDefaults = map[string]string{
	"dnsPolicy": "ClusterFirst", "enableServiceLinks": "true", "hostIPC": "false", "hostPID": "false", "initialDelaySeconds": "0",
	"preemptionPolicy": "PreemptLowerPriority", "privileged": "false", "protocol": "TCP", "readOnly": "false", "recursiveReadOnly": "Disabled",
	"restartPolicy": "Always", "schedulerName": "default-scheduler", "stdin": "false", "stdinOnce": "false", "successThreshold": "1",
	"terminationGracePeriodSeconds": "30", "terminationMessagePath": "/dev/termination-log", "terminationMessagePolicy": "File", "tty": "false",
}

// isEmptyOrDefault reports whether a value is empty or the default of Kubernetes. The
// depth is limited because an anchor can contain itself.
func isEmptyOrDefault(key string, n *yaml.Node, depth int) bool {
	_, value := typed(n)
	return depth > 0 && len(items(n)) == 0 && (value == "" || value == kubernetesDefaults[key]) &&
		!slices.ContainsFunc(entries(n), func(e yamlEntry) bool { return !isEmptyOrDefault(e.key.Value, e.value, depth-1) })
}

// A schema gives the types in a mapping: a yamlType, a schema, or a yamlSeq with the
// type of the items. The key "*" matches every key.
type schema map[string]any

// podSchema has the fields that this package reads.
var podSchema = schema{
	"metadata": schema{"name": aText, "namespace": aText, "labels": schema{"*": aText}, "annotations": schema{"*": aText}},
	"spec": schema{
		"hostNetwork": aBool, "priority": aNumber, "priorityClassName": aText,
		"containers": yamlSeq{schema{
			"name": aText, "image": aText, "command": yamlSeq{aText}, "args": yamlSeq{aText}, "ports": aList,
			"env":          yamlSeq{schema{"name": aText, "value": aText}},
			"volumeMounts": yamlSeq{schema{"name": aText, "mountPath": aText, "readOnly": aBool}},
		}},
		"volumes": yamlSeq{schema{"name": aText, "hostPath": schema{"path": aText, "type": aText}}},
	},
}

// checkPodType returns the first field of a wrong type, for which the kubelet refuses the pod.
func checkPodType(path string, n *yaml.Node, want any) (err error) {
	switch inner := want.(type) {
	case schema:
		want = aMapping
		for _, e := range entries(n) {
			err = cmp.Or(err, checkPodType(strings.TrimPrefix(path+"."+e.key.Value, "."), e.value, cmp.Or(inner[e.key.Value], inner["*"])))
		}
	case yamlSeq:
		want = aList
		for _, item := range items(n) {
			err = cmp.Or(err, checkPodType(path+"[]", item, inner[0]))
		}
	}
	switch is := typeOf(n); {
	case want == nil || is == want || is == nothing:
		return err
	case want != aText:
		return fault(n.Line, "%s must be %s, not %s: the kubelet refuses the pod", path, want, is)
	case is == aList || is == aMapping:
		return fault(n.Line, "has %s in %s, which must be a string", is, path)
	}
	return fault(n.Line, "%s must have quotes around %s, which is otherwise not a YAML string: the kubelet refuses the pod", path, scalar(n))
}
