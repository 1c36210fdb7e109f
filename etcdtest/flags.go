package etcdtest

import (
	"strconv"
	"strings"
)

// quotaBytes is the largest quota etcd suggests.
const quotaBytes = 8 << 30

// bcryptCost is the minimum cost. Test passwords need no protection, and hashing blocks other
// requests.
const bcryptCost = 4

// flags are the arguments of a server process, in names all releases know.
func (s *Server) flags(how start) []string {
	args := []string{
		"--name=" + s.Name,
		"--data-dir=" + s.Dir,
		"--listen-peer-urls=" + s.ListenPeerURL,
		"--initial-advertise-peer-urls=" + strings.Join(s.peerURLs(), ","),
		"--listen-client-urls=" + s.ClientURL,
		"--advertise-client-urls=" + strings.Join(s.clientURLs(), ","),
		"--listen-metrics-urls=" + s.MetricsURL,
		"--initial-cluster=" + how.initial,
		"--initial-cluster-state=" + how.state,
		"--initial-cluster-token=" + s.c.token,
		"--quota-backend-bytes=" + strconv.FormatInt(s.set.quota, 10),
		"--election-timeout=" + strconv.FormatInt(s.set.election.Milliseconds(), 10),
	}
	// With this flag, etcd 3.4 buffers its WAL in memory and loses it when killed.
	if !s.set.fsync && minor(s.set.release()) >= 5 {
		args = append(args, "--unsafe-no-fsync")
	}
	if minor(s.set.release()) >= 5 {
		args = append(args, "--bcrypt-cost="+strconv.Itoa(bcryptCost))
	}
	client, peer := s.c.Files()
	if s.set.clientScheme == "https" {
		args = append(args, tlsFlags("", client)...)
	}
	if s.set.peerScheme == "https" {
		args = append(args, tlsFlags("peer-", peer)...)
	}
	return append(args, s.set.args...)
}

func tlsFlags(prefix string, f TLSFiles) []string {
	return []string{
		"--" + prefix + "trusted-ca-file=" + f.CA,
		"--" + prefix + "cert-file=" + f.Cert,
		"--" + prefix + "key-file=" + f.Key,
		"--" + prefix + "client-cert-auth",
	}
}
