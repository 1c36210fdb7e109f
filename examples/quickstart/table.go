package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
)

const (
	// settleWithin is how long a voter may take until it serves: 7 s after a
	// snapshot, and more on a slow machine.
	settleWithin   = 20 * time.Second
	requestTimeout = 2 * time.Second
)

// table lists the cluster's members with their status.
type table []memberRow

// memberRow is one row of the table.
type memberRow struct {
	cluster.Member
	index    uint64 // the raft index that the member reports
	responds bool
}

// readTable reads the members repeatedly, until every voter responds or settleWithin
// has passed.
func readTable(ctx context.Context, c *clientv3.Client) (table, error) {
	client := cluster.NewClient(c, cluster.ClientConfig{})
	defer client.Close()
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(settleWithin); ; {
		t, err := readTableOnce(ctx, client)
		if err == nil && len(t.unresponsive()) == 0 || time.Now().After(deadline) {
			return t, err
		}
		select {
		case <-ctx.Done():
			return t, ctx.Err()
		case <-poll.C:
		}
	}
}

func readTableOnce(ctx context.Context, client *cluster.EtcdClient) (table, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	list, err := client.List(ctx, cluster.Target{})
	if err != nil {
		return nil, err
	}
	t := make(table, len(list.Members))
	var wg sync.WaitGroup
	for i, m := range list.Members {
		wg.Go(func() { t[i] = readRow(ctx, client, m) })
	}
	wg.Wait()
	slices.SortFunc(t, func(a, b memberRow) int { return strings.Compare(a.Name, b.Name) })
	return t, nil
}

func readRow(ctx context.Context, client *cluster.EtcdClient, m cluster.Member) memberRow {
	if len(m.ClientURLs) == 0 {
		return memberRow{Member: m}
	}
	st, err := client.Status(ctx, cluster.Target{Member: m})
	if err != nil || st.ID != m.ID {
		return memberRow{Member: m}
	}
	return memberRow{Member: m, index: st.Index, responds: true}
}

func (t table) voters() []memberRow {
	var voters []memberRow
	for _, s := range t {
		if !s.Learner {
			voters = append(voters, s)
		}
	}
	return voters
}

// unresponsive returns the voters that do not respond.
func (t table) unresponsive() []memberRow {
	var unresponsive []memberRow
	for _, s := range t.voters() {
		if !s.responds {
			unresponsive = append(unresponsive, s)
		}
	}
	return unresponsive
}

// check returns an error if a join has left a learner behind.
func (t table) check() error {
	for _, s := range t {
		if s.Learner {
			return fmt.Errorf("%s is left over from its join", s.Member)
		}
	}
	return nil
}

func (t table) quorum() int { return len(t.voters())/2 + 1 }

// margin returns how many more voters can fail before the quorum is lost.
func (t table) margin() int { return len(t.voters()) - len(t.unresponsive()) - t.quorum() }

// String formats the table and a line that explains the quorum margin.
func (t table) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tNAME\tROLE\tPEER URL\tRAFT INDEX\tQUORUM MARGIN")
	for _, s := range t {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\n", s.ID, s.Name, s.Role(), strings.Join(s.PeerURLs, ","), s.indexText(), t.marginText(s))
	}
	w.Flush()
	fmt.Fprintf(&b, "%d of %d voters make a quorum, so %d may fail\n", t.quorum(), len(t.voters()), max(0, t.margin()))
	return b.String()
}

func (s memberRow) indexText() string {
	if !s.responds {
		return "no reply"
	}
	return fmt.Sprint(s.index)
}

// marginText returns the cluster's tolerated failures for a voter, and "-" for a learner.
func (t table) marginText(s memberRow) string {
	if s.Learner {
		return "-"
	}
	return fmt.Sprint(t.margin())
}
