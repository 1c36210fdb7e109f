package podpatch

import (
	"bytes"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// The limits are independent of the library's internal packages, because a program may combine
// this module with a later release of the library.
const (
	maxPatchSize = 512 << 10
	maxValues    = 5000     // the time of a strategic merge grows with the square of the items in a list
	skippedSize  = 10 << 20 // the kubelet skips a file of this size or more
)

// checkLimits refuses a patch that would need too much time or memory. It leaves syntax errors to Kubernetes' parser.
func checkLimits(data []byte) error {
	if len(data) > maxPatchSize {
		return fmt.Errorf("is larger than %d KiB: move large values into files that the pod mounts", maxPatchSize>>10)
	}
	var total expansion
	decoder := yaml.NewDecoder(bytes.NewReader(data))
	for doc := new(yaml.Node); decoder.Decode(doc) == nil; doc = new(yaml.Node) {
		if err := total.add(doc); err != nil {
			return err
		}
	}
	return nil
}

// An expansion counts the nodes and bytes of a patch, with a copy for each alias.
type expansion struct{ values, size int }

// add counts n and its descendants. It stops at the first limit, so it also ends for a recursive alias.
func (e *expansion) add(n *yaml.Node) error {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	e.values++
	e.size += len(n.Value)
	switch {
	case e.values > maxValues:
		return fmt.Errorf("has more than %d keys and values: split it into several patches, or use fewer aliases", maxValues)
	case e.size > maxPatchSize:
		return fmt.Errorf("has aliases that expand to more than %d KiB: use fewer aliases", maxPatchSize>>10)
	}
	for _, child := range n.Content {
		if err := e.add(child); err != nil {
			return err
		}
	}
	return nil
}

// withinLimit passes on the result of a change, unless the pod has become too large for the kubelet.
func withinLimit(pod []byte, err error) ([]byte, error) {
	if err == nil && len(pod) >= skippedSize {
		return nil, fmt.Errorf("gives the pod %d MiB or more, so the kubelet skips it: move large values into files that the pod mounts", skippedSize>>20)
	}
	return pod, err
}
