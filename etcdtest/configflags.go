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
// It applies them to two configurations that differ in every number, string and boolean. A
// field that is equal in both afterwards was assigned a fixed value, which may be zero.
func configFlags(changes []any, name, dir string) (flags []string, err error) {
	if len(changes) == 0 {
		return nil, nil
	}
	defer func() {
		if p := recover(); p != nil { // for example if a function uses the feature gate, which is nil here
			err = fmt.Errorf("the function of WithConfig panics without an embedded server (%v): add %s", p, importEmbedded)
		}
	}()
	config := reflect.TypeOf(changes[0]).In(0).Elem()
	var before, after [2]reflect.Value
	for i := range 2 {
		before[i], after[i] = sampleConfig(config, i, name, dir), sampleConfig(config, i, name, dir)
		for _, change := range changes {
			reflect.ValueOf(change).Call([]reflect.Value{after[i].Addr()})
		}
	}
	for i := range config.NumField() {
		field, value := config.Field(i), after[0].Field(i)
		equal := func(a, b reflect.Value) bool {
			return reflect.DeepEqual(a.Field(i).Interface(), b.Field(i).Interface())
		}
		if !field.IsExported() || equal(before[0], after[0]) && equal(before[1], after[1]) {
			continue
		}
		flag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if flag == "" || flag == "-" || !isScalar(value) || !equal(after[0], after[1]) {
			return nil, fmt.Errorf("WithConfig changes %s in a way that needs an embedded server: add %s", field.Name, importEmbedded)
		}
		flags = append(flags, fmt.Sprintf("--%s=%v", flag, value))
	}
	return flags, nil
}

func isScalar(v reflect.Value) bool {
	return v.CanInt() || v.CanUint() || v.Kind() == reflect.Bool || v.Kind() == reflect.String
}

// sampleConfig returns an embed.Config whose scalar fields are derived from n, 0 or 1.
func sampleConfig(config reflect.Type, n int, name, dir string) reflect.Value {
	const number = 1_000_003 // large, so that a division does not look like an assignment of 0
	sample := reflect.New(config).Elem()
	for i := range sample.NumField() {
		switch field := sample.Field(i); {
		case !field.CanSet():
		case field.CanInt():
			field.SetInt(int64(n * number))
		case field.CanUint():
			field.SetUint(uint64(n * number))
		case field.Kind() == reflect.Bool:
			field.SetBool(n == 1)
		case field.Kind() == reflect.String:
			field.SetString(strings.Repeat("?", n))
		}
	}
	sample.FieldByName("Name").SetString(name)
	sample.FieldByName("Dir").SetString(dir)
	return sample
}
