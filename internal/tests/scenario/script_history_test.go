package scenario_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// historyDir adds a history to the data that a host has at the beginning of a call.
type historyDir struct {
	disk
	member  cluster.ID
	history cluster.DataHistory
	words   []string
}

// withHistory implements the option history=<word>,... A word is the ID of a recorded member, with
// an optional @<url>, or one of never-used, running, used-at-stop, newer and no-index. The
// first member is the founder.
func withHistory(p *process, value string) {
	d := &historyDir{disk: disk{p.s.cluster.Host(p.url), p}, words: strings.Split(value, ",")}
	data, err := d.disk.Inspect(p.s.t.Context())
	require.NoError(p.s.t, err)
	for _, word := range d.words {
		number, url, _ := strings.Cut(word, "@")
		if id, err := strconv.Atoi(number); err == nil {
			d.history.Members = append(d.history.Members, cluster.Member{ID: cluster.ID(id), PeerURLs: strings.Fields(url)})
		}
	}
	d.member, d.history.Founder = data.MemberID, d.history.Members[0].ID
	d.history.NeverUsed, d.history.Locked = d.has("never-used"), d.has("running")
	stop := p.config.Stop
	p.config.DataDir, p.config.Stop = d, func(ctx context.Context) error {
		d.history.Locked, d.history.NeverUsed = false, d.has("never-used") && !d.has("used-at-stop")
		return stop(ctx)
	}
}

func (d *historyDir) has(word string) bool { return slices.Contains(d.words, word) }

func (d *historyDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	data, err := d.disk.Inspect(ctx)
	if data.MemberID == d.member {
		data.Members = d.history.Members
	}
	return data, err
}

func (d *historyDir) History(ctx context.Context) (cluster.DataHistory, error) {
	if data, err := d.Inspect(ctx); data.MemberID != d.member {
		return cluster.DataHistory{}, err
	}
	return d.history, nil
}

func (d *historyDir) AppliedIndex(ctx context.Context) (uint64, error) {
	switch {
	case d.has("newer"):
		return 5000, nil
	case d.has("no-index"):
		return 0, errors.New("input/output error")
	}
	return d.disk.AppliedIndex(ctx)
}
