package manifest

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// complete fills Spec.Pod and the version, and reports what rendering the Spec would lose.
func (p *podScan) complete(r *Reading) error {
	s := &r.Spec
	s.Pod = p.fields(strings.Join(s.AdvertiseClientURLs, ","))
	s.Version = imageVersion(s.Pod.Image)
	p.placeVolumes(s)
	versioned := *s
	if s.Version.IsZero() {
		versioned.Version = newest // only old patch releases have other probes
	}
	full, _ := versioned.resolve()
	podDiff{r, resolveAlias(p.container), strconv.Itoa(full.probesFor().ready.port)}.compare("", p.root, podTree(&full))
	slices.SortStableFunc(r.Unplaced, func(a, b Unplaced) int { return a.Line - b.Line })
	return nil
}

// fields returns the fields of a Pod, except the volumes. Defaults are left empty.
func (p *podScan) fields(clientURLs string) Pod {
	meta, spec := child(p.root, "metadata"), child(p.root, "spec")
	none := func(_, _ string) bool { return false }
	pod := Pod{
		Image:           scalar(child(p.container, "image")),
		ImagePullPolicy: notDefault(p.pullPolicy(), "IfNotPresent"),
		Name:            notDefault(nameOf(meta), podName),
		Namespace:       notDefault(cmp.Or(scalar(child(meta, "namespace")), "default"), podNamespace),
		Labels:          stringsOf(child(meta, "labels"), func(k, _ string) bool { return k == "component" || k == "tier" }),
		Annotations:     stringsOf(child(meta, "annotations"), func(k, v string) bool { return isKubeletAnnotation(k) || k == clientURLsKey && v == clientURLs }),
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
		(value == "" || plainText(value) == nil)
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
