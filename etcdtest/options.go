package etcdtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/etcdtest/internal/inprocess"
)

// An Option is a setting of a cluster, given to [Start].
type Option interface{ applyCluster(*settings) }

// A ServerOption is a setting of a single server. Given to [Start] it holds for
// all voters, and joiners inherit it; given to [Cluster.NewServer] it holds for
// that joiner.
type ServerOption interface {
	Option
	applyServer(*serverSettings)
}

// WithVersion makes the server a process of this etcd release, such as
// "3.6.17", built by [Binary] when it is first needed. Without it, or with "",
// the test gets the default server that the package comment describes.
func WithVersion(version string) ServerOption {
	return serverOption(func(s *serverSettings) { s.version = version })
}

// WithArgs gives a server process further flags, such as "--max-learners=2",
// after our own: of a flag given twice, etcd takes the last. Joiners inherit
// them only if they are of the same version. An embedded server has no flags,
// so there it fails the test.
func WithArgs(args ...string) ServerOption {
	return serverOption(func(s *serverSettings) { s.args = append(s.args, args...) })
}

// WithConfig changes the configuration of a default server before each start. Config must be
// embed.Config of go.etcd.io/etcd/server/v3; it is a type parameter so that this package does
// not import etcd's server. Joiners inherit the option. change must not call methods of its
// server or cluster, which block until it returns. Together with [WithVersion], the option
// fails the test; use [WithArgs] there.
//
// If package embedded is not imported, the numbers, strings and booleans that change assigns
// become flags of the server process. change is then called twice for each start and may read
// only Name and Dir. Any other change fails the start.
func WithConfig[Config any](change func(*Config)) ServerOption {
	return serverOption(func(s *serverSettings) { s.changes = append(s.changes, change) })
}

// WithFsync makes servers sync their writes to the disk, as etcd does outside
// of tests. Killing a process loses nothing without it, because what was
// written stays in the kernel's page cache; it is for tests that measure.
// Servers of 3.3 and 3.4 always sync.
func WithFsync() ServerOption {
	return serverOption(func(s *serverSettings) { s.fsync = true })
}

// WithTLS is [WithSchemes] with "https" for both.
func WithTLS() ServerOption { return WithSchemes("https", "https") }

// WithSchemes says how the server's client and peer ports are spoken to, "http"
// or "https". One of https demands a certificate of the cluster's own
// authorities, of which there is one for clients and one for peers. See
// [Cluster.ClientTLS], [Cluster.PeerTLS], [Cluster.WrongTLS] and
// [Cluster.Files]. The metrics port stays plain HTTP. A server of plain peers
// knows no authority, so it cannot dial others whose peers are not.
func WithSchemes(client, peer string) ServerOption {
	return serverOption(func(s *serverSettings) { s.clientScheme, s.peerScheme = client, peer })
}

// WithHost makes the server listen at this address and say so in its URLs: an
// IP of this machine's loopback such as "::1" or, on Linux, "127.0.0.2", or
// "localhost". It is 127.0.0.1 without. Certificates are good for ::1,
// localhost and 127.0.0.1 to 127.0.0.9.
func WithHost(host string) ServerOption {
	return serverOption(func(s *serverSettings) { s.host = host })
}

// WithClientURLs says which client URLs the server publishes in the member
// list, and in which order, given its own: a dead one first perhaps, such as
// the [Link.URL] of a link that refuses or drops. It listens at its own, and
// clients of [Cluster.Client] know that one alone. The function is called once for each
// server, when its URLs are first asked for or published.
func WithClientURLs(publish func(own string) []string) ServerOption {
	return serverOption(func(s *serverSettings) { s.clientURLs = publish })
}

// WithPeerURLs is the same for the peer URLs that the server advertises, which
// are those in the list and in the initial cluster: another spelling of its own
// perhaps, or one more. It listens behind its own.
func WithPeerURLs(advertise func(own string) []string) ServerOption {
	return serverOption(func(s *serverSettings) { s.peerURLs = advertise })
}

// WithQuota is how large the server's database may grow, in bytes, before it
// raises NOSPACE; 8 GiB without. [Cluster.FillQuota] fills a small one.
func WithQuota(bytes int64) ServerOption {
	return serverOption(func(s *serverSettings) { s.quota = bytes })
}

// WithElectionTimeout is for how long voters miss their leader before they elect another:
// a second without. On a busy machine a leader may stand still for longer, and a test in which
// nobody may fail for that gives it more. Etcd's own limit of an answer grows by twice as much.
func WithElectionTimeout(d time.Duration) ServerOption {
	return serverOption(func(s *serverSettings) { s.election = d })
}

// WithEnv gives a server process further variables, "NAME=value". Of the test's
// own environment it gets all but etcd's and those that name a proxy: where the
// test runs must not decide what a server dials. An embedded server has the
// test's environment, so there it fails the test; Go uses no proxy for loopback.
func WithEnv(vars ...string) ServerOption {
	return serverOption(func(s *serverSettings) { s.env = append(s.env, vars...) })
}

// ForVoter holds options for one voter alone, counted from 1 as their names
// are. What it says is not inherited by joiners.
func ForVoter(n int, opts ...ServerOption) Option {
	return clusterOption(func(s *settings) {
		if s.voters == nil {
			s.voters = map[int][]ServerOption{}
		}
		s.voters[n] = append(s.voters[n], opts...)
	})
}

// WithLinks puts a [Link] before each server's peer port: PeerURL leads to the
// link, and [Server.Link] controls it. A link carries the connections others
// make to its server, so cutting a server off altogether takes the links of
// both sides. It is there while the server is down too, and resets connections
// then where the port alone would refuse them.
func WithLinks() Option { return clusterOption(func(s *settings) { s.links = true }) }

type settings struct {
	server serverSettings
	voters map[int][]ServerOption // by number, from 1
	links  bool
}

type serverSettings struct {
	version string // "" for the default server
	fsync   bool
	args    []string
	changes []any // of WithConfig

	host                     string
	clientScheme, peerScheme string
	clientURLs, peerURLs     func(own string) []string // nil: its own
	quota                    int64
	election                 time.Duration
	env                      []string
}

// check refuses what would silently have no effect in a cluster of n voters.
func (s settings) check(n int) error {
	if n < 0 {
		return fmt.Errorf("etcdtest: Start: a cluster of %d voters", n)
	}
	for i := range s.voters {
		if i < 1 || i > n {
			return fmt.Errorf("etcdtest: ForVoter(%d): the cluster has %d voters, counted from 1", i, n)
		}
	}
	return s.server.check()
}

func defaults() serverSettings {
	return serverSettings{host: "127.0.0.1", clientScheme: "http", peerScheme: "http", quota: quotaBytes, election: time.Second}
}

var errNilOption = errors.New("etcdtest: an option is nil")

type clusterOption func(*settings)

func (f clusterOption) applyCluster(s *settings) { f(s) }

type serverOption func(*serverSettings)

func (f serverOption) applyCluster(s *settings)      { f(&s.server) }
func (f serverOption) applyServer(s *serverSettings) { f(s) }

func (s serverSettings) embedded() bool { return s.version == "" && inprocess.Start != nil }

// smallestQuota is what a fresh database has twice over: with less no write ever succeeds.
const smallestQuota = 128 << 10

// check refuses a setting that would silently have no effect, or end in a panic.
func (s serverSettings) check() error {
	switch {
	case s.quota < smallestQuota:
		return fmt.Errorf("etcdtest: WithQuota(%d): it is in bytes, and %d at least", s.quota, smallestQuota)
	case s.embedded() && len(s.args) > 0:
		return errors.New("etcdtest: WithArgs is for processes, and this server is embedded: use WithConfig, or WithVersion")
	case s.embedded() && len(s.env) > 0:
		return errors.New("etcdtest: WithEnv is for processes, and this server is embedded: use WithVersion")
	case !isScheme(s.clientScheme) || !isScheme(s.peerScheme):
		return fmt.Errorf("etcdtest: WithSchemes(%q, %q): they are http or https", s.clientScheme, s.peerScheme)
	case s.host != "localhost" && net.ParseIP(s.host) == nil:
		return fmt.Errorf("etcdtest: WithHost(%q): etcd listens at an IP or at localhost", s.host)
	case (s.clientScheme == "https" || s.peerScheme == "https") && !certified(s.host):
		return fmt.Errorf("etcdtest: WithHost(%q): with TLS it is ::1, localhost or one of 127.0.0.1 to 127.0.0.9, which the certificates are good for", s.host)
	case s.version != "" && len(s.changes) > 0:
		return errors.New("etcdtest: WithConfig is for embedded servers, and this one is a process: use WithArgs")
	}
	for _, change := range s.changes {
		if err := checkChange(change); err != nil {
			return err
		}
	}
	return nil
}

func isScheme(s string) bool { return s == "http" || s == "https" }

// binary is what a process of these settings runs, built if need be now: a
// start, perhaps inside of a hook that must be quick, finds it ready.
func (s serverSettings) binary(ctx context.Context) (string, error) {
	if s.embedded() {
		return "", nil
	}
	return build(ctx, s.release())
}

// with is what a server gets whose own options are opts, in a cluster with
// these settings: flags, variables and configuration are passed on to a server
// of the same version only, because another one may not know them.
func (s serverSettings) with(opts []ServerOption) (serverSettings, error) {
	own := s
	own.args, own.changes, own.env = nil, nil, nil
	for _, o := range opts {
		if o == nil {
			return serverSettings{}, errNilOption
		}
		o.applyServer(&own)
	}
	if err := own.check(); err != nil {
		return serverSettings{}, err
	}
	if own.version == s.version {
		own.args = append(append([]string{}, s.args...), own.args...)
		own.changes = slices.Concat(s.changes, own.changes)
		own.env = append(append([]string{}, s.env...), own.env...)
	}
	return own, nil
}
