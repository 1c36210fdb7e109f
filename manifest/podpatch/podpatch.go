package podpatch

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	yamlreader "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

// A Type is the format of a patch.
type Type string

// The types, by kubeadm's names.
const (
	Strategic Type = "strategic" // Kubernetes' strategic merge: lists are merged by their keys
	Merge     Type = "merge"     // RFC 7386: lists are replaced
	JSON      Type = "json"      // RFC 6902: a list of operations
)

// A Patch is one change, in YAML or JSON. It may have up to 512 KiB and 5,000 keys and values,
// including those that its aliases repeat. The patched pod must stay below 10 MiB, because
// the kubelet skips larger files.
type Patch struct {
	Type Type
	Data []byte
	// Name identifies the patch in errors, for example by its file name.
	Name string
}

// Patches are applied one after the other.
type Patches []Patch

// Apply applies all patches to a pod in YAML or JSON and returns YAML. Assign it to
// manifest.Pod.Patch. Empty patch documents are skipped.
func (p Patches) Apply(pod []byte) ([]byte, error) {
	doc, err := yaml.YAMLToJSON(pod)
	if err != nil {
		return nil, err
	}
	for _, patch := range p {
		if doc, err = patch.apply(doc); err != nil {
			return nil, fmt.Errorf("%s patch %s: %w", patch.Type, patch.Name, err)
		}
	}
	return yaml.JSONToYAML(doc)
}

// apply applies the documents of the patch in order.
func (p Patch) apply(doc []byte) ([]byte, error) {
	docs, err := p.documents()
	for _, change := range docs {
		if err == nil {
			doc, err = withinLimit(p.Type.apply(doc, change))
		}
	}
	return doc, err
}

func (p Patch) documents() ([][]byte, error) {
	if err := checkLimits(p.Data); err != nil {
		return nil, err
	}
	var all [][]byte
	reader := yamlreader.NewYAMLReader(bufio.NewReader(bytes.NewReader(p.Data)))
	for {
		doc, err := reader.Read()
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		change, err := yaml.YAMLToJSON(doc)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(bytes.TrimSpace(change), []byte("null")) {
			all = append(all, change)
		}
	}
}

func (t Type) apply(doc, change []byte) ([]byte, error) {
	switch t {
	case Strategic:
		return strategicpatch.StrategicMergePatch(doc, change, v1.Pod{})
	case Merge:
		return jsonpatch.MergePatch(doc, change)
	case JSON:
		return applyOperations(doc, change)
	}
	return nil, fmt.Errorf("must be %s, %s or %s, not %q", Strategic, Merge, JSON, t)
}

// applyOperations applies a JSON patch. It checks the size after each operation, because a copy can double the pod.
func applyOperations(doc, change []byte) ([]byte, error) {
	operations, err := jsonpatch.DecodePatch(change)
	if err != nil {
		return nil, err
	}
	for _, operation := range operations {
		if doc, err = withinLimit(jsonpatch.Patch{operation}.Apply(doc)); err != nil {
			return nil, err
		}
	}
	return doc, nil
}
