//go:build !linux

package datadir

func withoutMounts(string) (path string, release func()) { return "", nil }
