package etcdtest

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// membershipTimeout limits a membership change. etcd requires that the voters have been connected for
// five seconds, and on a busy machine this period can restart several times.
const membershipTimeout = 2 * time.Minute

// AddLearner adds s to the member list as a learner and returns its member ID. Like etcdctl, it
// makes no safety checks. It waits until the voters have been connected for five seconds, and
// retries if an election loses the response. Any other error fails the test. It does not start s.
func (c *Cluster) AddLearner(s *Server) uint64 {
	c.tb.Helper()
	return c.add("learner", s, (*clientv3.Client).MemberAddAsLearner)
}

// AddVoter is like [Cluster.AddLearner] but adds a voter, which counts towards the quorum before it
// runs.
func (c *Cluster) AddVoter(s *Server) uint64 {
	c.tb.Helper()
	return c.add("voter", s, (*clientv3.Client).MemberAdd)
}

func (c *Cluster) add(what string, s *Server, add func(*clientv3.Client, context.Context, []string) (*clientv3.MemberAddResponse, error)) (id uint64) {
	c.tb.Helper()
	c.sendToLeader("add "+what+" "+s.Name, rpctypes.ErrUnhealthy, func(ctx context.Context, cli *clientv3.Client) error {
		resp, err := add(cli, ctx, s.PeerURLs())
		if err == nil {
			id = resp.Member.ID
		}
		return err
	}, rpctypes.ErrPeerURLExist, rpctypes.ErrMemberExist)
	if id == 0 {
		return s.MemberID()
	}
	return id
}

// Promote promotes the learner as soon as etcd allows it. It retries if an election loses the
// response. Any other error fails the test.
func (c *Cluster) Promote(id uint64) {
	c.tb.Helper()
	c.sendToLeader(fmt.Sprintf("promote %x", id), rpctypes.ErrMemberLearnerNotReady, func(ctx context.Context, cli *clientv3.Client) error {
		_, err := cli.MemberPromote(ctx, id)
		return err
	}, rpctypes.ErrMemberNotLearner)
}

// InitialCluster returns the value of --initial-cluster for s, built from the current member list.
// Other unstarted members get a name derived from their ID; etcd compares only URLs. Without a
// quorum, for example after [Cluster.AddVoter], it uses the local list of one voter.
func (c *Cluster) InitialCluster(s *Server) string {
	c.tb.Helper()
	list, err := c.members()
	if err != nil {
		c.tb.Fatalf("etcdtest: list members: %v", err)
	}
	var entries []string
	for _, m := range list {
		name := m.Name
		switch {
		case s.isAt(m.PeerURLs):
			name = s.Name
		case name == "" || name == s.Name:
			name = fmt.Sprintf("member-%x", m.ID)
		}
		entries = append(entries, entry(name, m.PeerURLs))
	}
	return strings.Join(entries, ",")
}

// MemberID returns the ID of the server's entry in the member list. It fails the
// test if there is none.
func (s *Server) MemberID() uint64 {
	s.c.tb.Helper()
	list, err := s.c.members()
	if err != nil {
		s.c.tb.Fatalf("etcdtest: list members: %v", err)
	}
	for _, m := range list {
		if s.isAt(m.PeerURLs) {
			return m.ID
		}
	}
	s.c.tb.Fatalf("etcdtest: %s is not in the member list", s.Name)
	return 0
}

// isAt reports whether one of these peer URLs is the server's.
func (s *Server) isAt(urls []string) bool {
	own := s.PeerURLs()
	return slices.ContainsFunc(urls, func(u string) bool { return slices.Contains(own, u) })
}

// members returns a linearizable member list, or a serializable one if that fails.
func (c *Cluster) members() (list []*pb.Member, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, membershipTimeout)
	defer cancel()
	var opts []clientv3.OpOption
	read := func(s *Server, ctx context.Context) (err error) {
		list, err = s.members(ctx, opts...)
		return err
	}
	err = withTimeout(ctx, attemptTimeout, func(ctx context.Context) error { return poll(ctx, c.withLeader(read)) })
	if err == nil {
		return list, nil
	}
	opts = append(opts, clientv3.WithSerializable())
	err = poll(ctx, func(ctx context.Context) error {
		_, err := c.firstServer(ctx, read)
		return err
	})
	return list, err
}

// members returns the member list of s. If the client port requires a login, it reads the peer port.
// That list is equally current, because etcd completes a linearizable read before it checks the user.
func (s *Server) members(ctx context.Context, opts ...clientv3.OpOption) (list []*pb.Member, err error) {
	err = s.send(ctx, func(ctx context.Context, cli *clientv3.Client) error {
		resp, err := cli.MemberList(ctx, opts...)
		if err == nil {
			list = resp.Members
		}
		return err
	})
	if rejectsUser(err) {
		return s.membersAtPeerPort(ctx)
	}
	return list, err
}

// membersAtPeerPort returns the local member list of s, without a login. It bypasses the server's
// link, because the test may have cut or redirected that link.
func (s *Server) membersAtPeerPort(ctx context.Context) ([]*pb.Member, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.ListenPeerURL+"/members", nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: s.c.PeerTLS(), DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read %s: %s", req.URL, resp.Status)
	}
	var list []*pb.Member
	if err := json.NewDecoder(resp.Body).Decode(&list); err != nil {
		return nil, fmt.Errorf("read %s: %w", req.URL, err)
	}
	return list, nil
}
