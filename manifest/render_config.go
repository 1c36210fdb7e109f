package manifest

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// checkFile refuses settings that lack a config file key, because etcd silently ignores unknown keys.
func (r *resolved) checkFile(faults *Faults) {
	if len(*faults) == 0 {
		*faults = releaseFaults(r.values, ConfigFile, r.table)
	}
	for _, name := range slices.Sorted(maps.Keys(r.values)) {
		_, hasFlag := setting.Spell(name, r.table)
		if _, hasKey := setting.SpellInFile(name, r.table); hasFlag && !hasKey {
			faults.addErr(ErrUnsupported, fieldName(name), "the config file of etcd %s has no %s: use flags or variables", r.Version, name)
		}
	}
}

// fileTree returns the config file with sorted keys. It has all settings, because etcd ignores
// flags and variables if it has a config file.
func (r *resolved) fileTree() yamlMap {
	values := make(map[string]any)
	for key, value := range r.spelled(setting.SpellInFile, func(s setting.Spelling) string { return s.Key }) {
		if values[key] = keyValue(key, value); r.Unknown[key] != "" {
			values[key] = untyped(value)
		}
	}
	if name := onlyFlagDefault; before35.Has(r.table) && values[name] == nil {
		values[name] = true
	}
	return nest(values)
}

// onlyFlagDefault is a setting that etcd enables by default, except if 3.4 reads a config file. That
// file must enable the setting explicitly.
const onlyFlagDefault = "enable-grpc-gateway"

// nest turns keys such as "a.b" into blocks.
func nest(values map[string]any) yamlMap {
	var m yamlMap
	blocks := make(map[string]map[string]any)
	for key, value := range values {
		if block, rest, ok := strings.Cut(key, "."); ok {
			if blocks[block] == nil {
				blocks[block] = make(map[string]any)
			}
			blocks[block][rest] = value
			continue
		}
		m = append(m, yamlField{key, value})
	}
	for block, inner := range blocks {
		m = append(m, yamlField{block, nest(inner)})
	}
	slices.SortFunc(m, func(a, b yamlField) int { return strings.Compare(a.key, b.key) })
	return m
}

// fileValue converts a value to the type that its key has in etcd's embed.Config or configJSON.
func fileValue(k setting.Kind, value string) any {
	switch k {
	case setting.Number, setting.Number32, setting.Signed:
		return rawScalar(value)
	case setting.Boolean:
		return value == "true"
	case setting.Duration:
		d, _ := time.ParseDuration(value)
		return rawScalar(strconv.FormatInt(int64(d), 10))
	case setting.List:
		var seq yamlSeq
		for _, word := range setting.SplitList(value) {
			seq = append(seq, word)
		}
		return seq
	}
	return value
}

// rawScalar is written without quotes. It holds numbers of any size.
type rawScalar string

// untyped converts the value of an unknown key to a number or boolean if possible, otherwise to a
// string.
func untyped(value string) any {
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && strconv.FormatInt(n, 10) == value {
		return rawScalar(value)
	}
	if value == "true" || value == "false" {
		return value == "true"
	}
	return value
}
