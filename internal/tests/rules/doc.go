// Package rules has only tests. They generate internal/decide/rules.md from the rules of that package,
// and check that a test fails for each rule that is switched off.
//
// After adding, renaming or explaining a rule, run
//
//	go test ./internal/tests/rules -update
package rules
