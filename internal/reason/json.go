package reason

import "errors"

// Told is the JSON form of an error. After decoding, errors.Is and [WordOf] still find the reason.
type Told struct {
	Reason Word   `json:"reason"`
	Text   string `json:"text"`
	Hint   string `json:"hint,omitempty"`
}

// Tell converts err to its JSON form, with passwords hidden. It returns nil for nil.
func Tell(err error) *Told {
	if err == nil {
		return nil
	}
	if encoded := (*Told)(nil); errors.As(err, &encoded) && error(encoded) == err { //nolint:errorlint // a wrapped one has a different text
		return encoded
	}
	return &Told{Reason: WordOf(err), Text: Shown(err.Error()), Hint: Hint(err)}
}

// Error returns the stored text.
func (t *Told) Error() string { return t.Text }

// Is reports whether target is the stored reason.
func (t *Told) Is(target error) bool {
	row := t.Reason.row()
	return row.Err != nil && row.Err == target
} //nolint:errorlint // a sentinel

// Advice returns the stored hint.
func (t *Told) Advice() string { return t.Hint }

// Err returns t as an error, or a nil interface if t is nil.
func (t *Told) Err() error {
	if t == nil {
		return nil
	}
	return t
}
