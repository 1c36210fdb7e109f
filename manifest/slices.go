package manifest

import "slices"

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func mapped[T, U any](all []T, convert func(T) U) []U {
	out := make([]U, len(all))
	for i, v := range all {
		out[i] = convert(v)
	}
	return out
}

// unique returns the entries without repetitions, in their order.
func unique(entries []string) (all []string) {
	seen := map[string]bool{}
	for _, entry := range entries {
		if !seen[entry] {
			seen[entry] = true
			all = append(all, entry)
		}
	}
	return all
}
