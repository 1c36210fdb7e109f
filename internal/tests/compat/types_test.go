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

// This test covers what the apidiff tool misses: JSON keys and the internal types behind aliases.
func TestTypesKeepFieldsMethodsAndJSONKeys(t *testing.T) {
	var lines []string
	for name, value := range map[string]any{
		"Memory": member.Memory{}, "Intent": member.Intent{}, "InputError": member.InputError{},
		"Do": member.DoDone, "Moment": member.Serving, "OnFailure": member.Keep, "Order": member.AddFirst,
		"Reason": member.Reason(""), "Retry": member.RetryAgain, "SameName": member.Refuse, "Slot": member.SlotWait,
		"Event": member.Event{}, "Plan": member.Plan{}, "Replacement": member.Replacement{},
		"StartSpec": member.StartSpec{}, "StepResult": member.StepResult{}, "Tended": learner.Tended{},
	} {
		typ := reflect.TypeOf(value)
		lines = append(lines, describe(name, "", typ)...)
		for i := range reflect.PointerTo(typ).NumMethod() {
			lines = append(lines, name+"."+reflect.PointerTo(typ).Method(i).Name+"()\n")
		}
	}
	slices.Sort(lines)
	forEachVersion(t, "types.txt", func() []byte { return []byte(strings.Join(lines, "")) }, func(t *testing.T, recorded []byte) {
		for line := range strings.Lines(string(recorded)) {
			assert.True(t, slices.Contains(lines, line), "removed or changed: %s", line)
		}
	})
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
