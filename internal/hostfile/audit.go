package hostfile

// Auditor is a [File] that can report dangerous settings.
type Auditor interface {
	// Audit returns a warning about the file as it is now; "" if there is none, or if it is unreadable.
	Audit() string
}

// Audit returns the warning of file, which may be nil.
func Audit(file File) string {
	if a, ok := file.(Auditor); ok {
		return a.Audit()
	}
	return ""
}
