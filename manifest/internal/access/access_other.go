//go:build !linux

package access

// CheckRead returns nil, because the mode of a file is no evidence on this system.
func CheckRead(string, int) error { return nil }

// MayGainRights returns true, because the rights of a program are unknown on this system.
func MayGainRights(string) bool { return true }
