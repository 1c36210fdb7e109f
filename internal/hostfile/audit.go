package hostfile

// Auditor is a [File] that can report dangerous settings.
type Auditor interface {
	// Audit returns a warning about the file as it is now; nil if there is none, or if it is unreadable.
	Audit() error
}

// Audit returns the warning of file, which may be nil.
func Audit(file File) error {
	if a, ok := file.(Auditor); ok {
		return a.Audit()
	}
	return nil
}
