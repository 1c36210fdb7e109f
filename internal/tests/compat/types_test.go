package compat_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestTypesKeepJSONKeys(t *testing.T) {
	var lines []string
	for name, value := range map[string]any{
		"Memory": member.Memory{}, "Intent": member.Intent{}, "InputError": member.InputError{},
		"Do": member.DoDone, "Moment": member.Serving, "OnFailure": member.Keep, "Order": member.AddFirst,
		"Reason": member.Reason(""), "Retry": member.RetryAgain, "SameName": member.Refuse, "Slot": member.SlotWait,
		"Event": member.Event{}, "Plan": member.Plan{}, "Replacement": member.Replacement{},
		"StartSpec": member.StartSpec{}, "StepResult": member.StepResult{}, "Tended": learner.Tended{},
	} {
		lines = append(lines, describe(name, "", reflect.TypeOf(value))...)
	}
	slices.Sort(lines)
	forEachVersion(t, "types.txt", func() []byte { return []byte(strings.Join(lines, "")) }, func(t *testing.T, recorded []byte) {
		want := keyPaths(slices.Collect(strings.Lines(string(recorded))))
		assert.Contains(t, want, "Memory.silences.deaf string")
		assert.Subset(t, keyPaths(lines), want)
	})
}

// keyPaths returns the path of JSON keys and the kind of each field in the sorted lines of describe.
// It omits the Go names of the fields, which may change.
func keyPaths(lines []string) (paths []string) {
	keysOf := map[string]string{}
	for _, line := range lines {
		switch words := strings.Fields(line); {
		case !strings.Contains(words[0], "."):
			keysOf[words[0]] = words[0]
			paths = append(paths, words[0]+" "+words[1])
		case len(words) == 3 && words[2] != "-":
			parent := words[0][:strings.LastIndex(words[0], ".")]
			keysOf[words[0]] = keysOf[parent] + "." + words[2]
			paths = append(paths, keysOf[words[0]]+" "+words[1])
		}
	}
	return paths
}

// describe returns one line for a value and one for each exported field inside it.
func describe(path, jsonKey string, typ reflect.Type) []string {
	lines := []string{strings.TrimSpace(fmt.Sprintln(path, typ.Kind(), jsonKey)) + "\n"}
	for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct || jsonKey == "-" || path == "StepResult.Memory" {
		return lines
	}
	for _, field := range reflect.VisibleFields(typ) {
		if field.IsExported() && !field.Anonymous {
			key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			lines = append(lines, describe(path+"."+field.Name, key, field.Type)...)
		}
	}
	return lines
}
