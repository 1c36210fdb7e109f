package carry

// Progress is carried by a cluster.Progress. It has the facts that its exported fields show only as text, or omit.
type Progress struct {
	Applies      bool      // the server's applied index has risen recently
	Read         ReadFault // the kind of ReadError
	LoopbackName bool      // a request has failed because the server's name resolves only to loopback
}

// ReadFault is the kind of error with which a read on a server has ended.
type ReadFault int

// The kinds of a read's error.
const (
	OtherFault ReadFault = iota // any other error, or none
	NoURL                       // no request was sent, because the server has published no client URL
	Unready                     // the server has responded that it cannot read
	OnlyGRPC                    // its client port serves no HTTP
)
