package manifest

import (
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
)

// This file repeats Kubernetes' pod validation (pkg/apis/core/validation). The kubelet drops an
// invalid static pod and reports that only in its log. The tests of module bench compare these
// rules with the original code.

var (
	// labelWord is a label's value, and the name in a label's or annotation's key.
	labelWord = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?$`)
)

// qualifiedName reports whether key is a valid name, with an optional DNS prefix and slash.
func qualifiedName(key string) bool {
	prefix, name, ok := strings.Cut(key, "/")
	if !ok {
		return labelWord.MatchString(key)
	}
	return len(prefix) <= 253 && dnsSubdomain.MatchString(prefix) && labelWord.MatchString(name)
}

func checkLabels(m map[string]string, faults *Faults) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		field := fmt.Sprintf("Pod.Labels[%q]", key)
		faults.addIf(!qualifiedName(key), field, "must have a key of letters, digits and -_. (optionally after a domain and a slash)")
		faults.addIf(m[key] != "" && !labelWord.MatchString(m[key]), field, "must be at most 63 letters, digits and -_., not %q", m[key])
	}
}

func checkAnnotations(m map[string]string, faults *Faults) {
	checkTexts("Pod.Annotations", m, faults)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if !qualifiedName(strings.ToLower(key)) {
			faults.add(fmt.Sprintf("Pod.Annotations[%q]", key), "must have a key of letters, digits and -_. (optionally after a domain and a slash)")
		}
	}
}

// checkResources requires valid resource names and quantities, and requests within their limits.
func checkResources(p Pod, faults *Faults) {
	checkQuantities("Pod.Requests", p.Requests, faults)
	checkQuantities("Pod.Limits", p.Limits, faults)
	requests := p.requests()
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		field := fmt.Sprintf("Pod.Requests[%q]", name)
		limit, limited := p.Limits[name]
		want, atMost := parseQuantity(requests[name]), parseQuantity(limit)
		switch {
		case want == nil || limited && atMost == nil:
		case isCounted(name) && (!limited || want.Cmp(atMost) != 0):
			faults.add(field, "must be the same as its limit: such a resource cannot be shared")
		case limited && want.Cmp(atMost) > 0:
			faults.add(field, "must not be above its limit: %s is more than %s", requests[name], limit)
		}
	}
}

func checkQuantities(field string, m map[string]string, faults *Faults) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		at := fmt.Sprintf("%s[%q]", field, name)
		n := parseQuantity(m[name])
		switch {
		case !isResource(name):
			faults.add(at, "must be cpu, memory, ephemeral-storage, hugepages-SIZE or a resource with a domain, as example.com/name")
		case n == nil:
			faults.add(at, "must be a quantity such as 100m or 2Gi, not %q", m[name])
		case isCounted(name) && !n.IsInt():
			faults.add(at, "must be a whole number, not %s", m[name])
		}
	}
}

func isResource(name string) bool {
	return name == "cpu" || name == "memory" || name == "ephemeral-storage" || strings.HasPrefix(name, "hugepages-") && labelWord.MatchString(name) || isCounted(name) && qualifiedName(name)
}

// isCounted reports whether a resource is assigned to one container in whole units.
func isCounted(name string) bool {
	return strings.HasPrefix(name, "hugepages-") || strings.Contains(name, "/")
}

// checkNumbers rejects values that overflow Kubernetes' 32-bit fields.
func checkNumbers(p Pod, faults *Faults) {
	if n := p.Priority; n != nil && (*n > math.MaxInt32 || *n < math.MinInt32) {
		faults.add("Pod.Priority", "must fit into 32 bits, not %d", *n)
	}
	const maxStartupSeconds int64 = math.MaxInt32 * probePeriod
	faults.addIf(int64(p.StartupSeconds) > maxStartupSeconds, "Pod.StartupSeconds", "must be at most %d, not %d", maxStartupSeconds, p.StartupSeconds)
}
