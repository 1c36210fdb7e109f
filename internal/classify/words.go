package classify

import "regexp"

// A single word can also be a host's name or a part of it, as in "lnx509:2380" or "lookup etcd-tls: no such host".
// So these patterns match their word only at the start of a cause.
const causeStart = `(^|[:;,=|] |["(\n])`

var (
	x509Text = regexp.MustCompile(causeStart + `x509: `)
	tlsText  = regexp.MustCompile(causeStart + `tls: `)
	eofText  = regexp.MustCompile(`(` + causeStart + `|unexpected )EOF($|[^\w.:-]|[.:] )`)

	// TLS 1.2 reports a missing certificate as a handshake failure.
	certificateAlert = regexp.MustCompile(`remote error: tls: ([a-z ]*certificate|access denied|handshake failure)`)
)

// NamesTLSError reports whether text quotes an error of Go's packages tls or x509.
func NamesTLSError(text string) bool { return tlsText.MatchString(text) || x509Text.MatchString(text) }

func mentionsEOF(err error) bool { return err != nil && eofText.MatchString(err.Error()) }
