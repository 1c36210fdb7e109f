package manifest

import (
	"maps"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/version"
)

// Args returns etcd's command-line arguments: one --flag=value for each setting, sorted by flag.
func (s Spec) Args() ([]string, error) {
	r, faults := s.resolve()
	if err := faults.err(); err != nil {
		return nil, err
	}
	return r.args(), nil
}

func (r *resolved) args() []string {
	flags := r.flags()
	args := make([]string, 0, len(flags))
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		args = append(args, "--"+name+"="+flags[name])
	}
	return args
}

// flags returns the values of all settings, keyed by the flag names of the etcd version.
func (r *resolved) flags() map[string]string {
	return r.spelled(spell, func(s spelling) string { return s.flag })
}

// spelled returns the values of all settings, keyed by flag name or config file key. The value of
// feature-gates lists the known gates, sorted, and then the unknown ones.
func (r *resolved) spelled(spell func(string, version.Version) (spelling, bool), nameOf func(spelling) string) map[string]string {
	all := maps.Clone(r.Unknown)
	var gates []string
	for name, value := range r.values {
		if s, ok := spell(name, r.table); s.gate != "" {
			gates = append(gates, s.gate+"="+value)
		} else if ok {
			all = withEntry(all, nameOf(s), value)
		}
	}
	slices.Sort(gates)
	if more := all[featureGates]; more != "" {
		gates = append(gates, more)
	}
	if delete(all, featureGates); len(gates) > 0 {
		all = withEntry(all, featureGates, strings.Join(gates, ","))
	}
	return all
}
