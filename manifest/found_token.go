package manifest

import (
	"cmp"
	"crypto/rand"
	"maps"
	"os"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	tokenSetting = "initial-cluster-token"
	// randomTokenPrefix marks the tokens that Found generates. The start hooks keep only these.
	randomTokenPrefix = "etcdjoin-random-"
)

func randomToken() string { return randomTokenPrefix + rand.Text() }

func isRandomToken(token string) bool { return strings.HasPrefix(token, randomTokenPrefix) }

// withToken returns a copy of s with this initial-cluster-token. An empty token selects etcd's default.
func (s Spec) withToken(token string) Spec {
	settings := map[string]string{}
	maps.Copy(settings, s.Settings)
	if delete(settings, tokenSetting); token != "" {
		settings[tokenSetting] = token
	}
	s.Settings = settings
	return s
}

// memberFile describes the file that a start hook wrote earlier. It is zero if there is none.
type memberFile struct {
	state, token   string
	memberID       cluster.ID
	initialCluster string
}

func readMemberFile(form Form, path string) memberFile {
	settings, _ := location{form, path}.load()
	return settings.memberFile()
}

func (h hostSettings) memberFile() memberFile {
	return memberFile{h.spec.InitialClusterState, h.spec.Settings[tokenSetting], h.memberID, h.spec.InitialCluster}
}

// fileOn returns the location of the member's file. It learns the path when host calls Spec.StaticPod or a similar method.
func (s Spec) fileOn(host func(Spec) member.Config) (at location) {
	s.onFile = func(form Form, path string) { at = location{form, path} }
	host(s)
	return at
}

// keepingToken returns s and start with the token of the existing file, unless the caller has set
// a token. An interrupted founding continues with the same IDs, and later starts leave the file
// unchanged.
func (s Spec) keepingToken(file memberFile, start member.StartSpec) (Spec, member.StartSpec) {
	switch token := s.Settings[tokenSetting]; {
	case s.founds && isRandomToken(token) && file.state == "new":
		start.MemberID, start.ClusterID = foundedIDs(start.PeerURLs, file.token)
		return s.withToken(file.token), start
	case token == "" && isRandomToken(file.token):
		return s.withToken(file.token), start
	}
	return s, start
}

// owns reports whether data belongs to the cluster that this host founded.
func (s Spec) owns(f Founding, data cluster.DataInfo, file memberFile) bool {
	token := cmp.Or(s.Settings[tokenSetting], file.token)
	switch _, founded := foundedIDs(f.PeerURLs, token); {
	case data.ClusterID == founded: // also if the founder was removed and has joined again
		return true
	case data.ClusterID != clusterIDOf(data.MemberID): // the member in the data joined an existing cluster
		return false
	case file.memberID != 0:
		return file.memberID == data.MemberID && file.token == token
	}
	for _, m := range data.Members {
		if m.ID == data.MemberID {
			return m.Name == f.Name || peerurl.SameSet(m.PeerURLs, f.PeerURLs)
		}
	}
	_, err := os.Stat(s.dataDir().database())
	return err == nil // a new database lists its member only after about 100 ms
}
