package manifest

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v4"
)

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
