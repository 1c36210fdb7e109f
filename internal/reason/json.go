package reason

// Encoded is the JSON form of an error. After decoding, errors.Is and [WordOf] still find the reason.
type Encoded struct {
	Reason Word   `json:"reason"`
	Text   string `json:"text"`
	Hint   string `json:"hint,omitempty"`
	Final  bool   `json:"final,omitempty"` // see [Final]

	Provisional bool `json:"provisional,omitempty"` // see [Provisional]; never set in a Memory
}

// Encode converts err to its JSON form, with passwords hidden. It returns nil for nil.
func Encode(err error) *Encoded {
	if err == nil {
		return nil
	}
	if encoded, ok := err.(*Encoded); ok { //nolint:errorlint // a wrapped one has a different text
		return encoded
	}
	return &Encoded{Reason: WordOf(err), Text: Shown(err.Error()), Hint: Hint(err), Final: IsFinal(err), Provisional: IsProvisional(err)}
}

// Error returns the stored text.
func (t *Encoded) Error() string { return t.Text }

// Is reports whether target is the stored reason, or the mark of [Final] or [Provisional].
func (t *Encoded) Is(target error) bool {
	row := t.Reason.row()
	return row.Err != nil && row.Err == target || t.Final && target == errFinal || t.Provisional && target == errProvisional
} //nolint:errorlint // a sentinel

// Advice returns the stored hint.
func (t *Encoded) Advice() string { return t.Hint }

// Err returns t as an error, or a nil interface if t is nil.
func (t *Encoded) Err() error {
	if t == nil {
		return nil
	}
	return t
}
