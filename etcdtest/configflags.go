package etcdtest

import (
	"fmt"
	"reflect"
	"strings"
)

const importEmbedded = `import _ "github.com/etcdjoin/etcdjoin/etcdtest/embedded"`

// checkChange returns an error unless change is a func(*embed.Config). The compiler cannot
// check that, because this package must not import etcd's server.
func checkChange(change any) error {
	f := reflect.ValueOf(change)
	config := f.Type().In(0).Elem()
	if f.IsNil() || config.PkgPath() != "go.etcd.io/etcd/server/v3/embed" || config.Name() != "Config" {
		return fmt.Errorf("etcdtest: WithConfig(%T): the argument must be a non-nil func(*embed.Config)", change)
	}
	return nil
}

// configFlags translates the functions of [WithConfig] into flags for a server process.
//
// It applies them to two configurations that hold the values of the base flags, and differ in every
// other number, string and boolean. A field that is equal in both afterwards was assigned a known
// value, which may be zero.
func configFlags(changes []any, base []string) (flags []string, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	defer func() {
		if p := recover(); p != nil { // for example if a function uses the feature gate, which is nil here
			err = fmt.Errorf("the function of WithConfig panics without an embedded server (%v): add %s", p, importEmbedded)
		}
	}()
	config := reflect.TypeOf(changes[0]).In(0).Elem()
	var before, after [2][]configField
	for i := range 2 {
		changed := sampleConfig(config, i, base)
		for _, change := range changes {
			reflect.ValueOf(change).Call([]reflect.Value{changed.Addr()})
		}
		before[i], after[i] = configFields(sampleConfig(config, i, base), ""), configFields(changed, "")
	}
	for i, field := range after[0] {
		if field.equal(before[0][i]) && after[1][i].equal(before[1][i]) {
			continue
		}
		text, isText := field.text()
		if field.flag == "" || !isText || !field.equal(after[1][i]) {
			return nil, fmt.Errorf("WithConfig changes %s in a way that needs an embedded server: add %s", field.path, importEmbedded)
		}
		flags = append(flags, "--"+field.flag+"="+text)
	}
	return flags, nil
}

// sampleConfig returns an embed.Config with the values of the base flags. Its other scalar fields are
// derived from n, 0 or 1. Nested fields are zero instead, like their defaults.
func sampleConfig(config reflect.Type, n int, base []string) reflect.Value {
	const number = 1_000_003 // large, so that a division does not look like an assignment of 0
	values := map[string]string{}
	for _, arg := range base {
		flag, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if values[flag] = value; !hasValue {
			values[flag] = "true"
		}
	}
	sample := reflect.New(config).Elem()
	for _, field := range configFields(sample, "") {
		switch value, known := values[field.flag]; {
		case known && field.parse(value), strings.Contains(field.path, "."):
		case field.CanInt():
			field.SetInt(int64(n * number))
		case field.CanUint():
			field.SetUint(uint64(n * number))
		case field.Kind() == reflect.Bool:
			field.SetBool(n == 1)
		case field.Kind() == reflect.String:
			field.SetString(strings.Repeat("?", n))
		case field.Kind() == reflect.Map:
			field.Set(reflect.MakeMap(field.Type()))
		}
	}
	return sample
}
