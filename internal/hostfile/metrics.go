package hostfile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// maxResponse limits a response of this host's server. etcd's metrics have about 200 KiB.
const maxResponse = 16 << 20

// Get returns the body of url on this host. It uses no certificate, no proxy and no open connection.
func Get(ctx context.Context, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode != http.StatusOK {
		err = errors.Join(err, fmt.Errorf("%s: %s", url, resp.Status))
	}
	return body, errors.Join(err, resp.Body.Close())
}

// Metrics are the lines of a server's metrics; nil if they are unreadable. They serve the code that has no client
// of the cluster, or whose client has the certificates of another cluster.
type Metrics []string

// ReadMetrics reads the metrics port of this host's server.
func ReadMetrics(ctx context.Context, metricsURL string) Metrics {
	body, _ := Get(ctx, metricsURL+"/metrics") // an incomplete response lacks some lines
	return strings.FieldsFunc(string(body), func(r rune) bool { return r == '\n' })
}

// Line returns the first line that begins with prefix; "" if there is none.
func (m Metrics) Line(prefix string) string {
	if i := slices.IndexFunc(m, func(line string) bool { return strings.HasPrefix(line, prefix) }); i >= 0 {
		return m[i]
	}
	return ""
}

// Process returns a text that identifies the server's process; "" if it is unknown. Package manifest stores that text.
func (m Metrics) Process() string { return m.Line("process_start_time_seconds ") }

// Indexes returns the raft indexes that the server has applied and committed; 0 if an index is unknown.
func (m Metrics) Indexes() (applied, committed uint64) {
	return m.number("etcd_server_proposals_applied_total "), m.number("etcd_server_proposals_committed_total ")
}

func (m Metrics) number(prefix string) uint64 {
	value, _ := strconv.ParseFloat(strings.TrimPrefix(m.Line(prefix), prefix), 64) // large values have an exponent
	return uint64(value)
}

const serverID = `etcd_server_id{server_id="`

// AreOf reports whether that member has exported the metrics.
func (m Metrics) AreOf(id cluster.ID) bool { return m.Line(serverID+id.String()+`"`) != "" }

// AreOfOther reports whether the metrics name only other members.
func (m Metrics) AreOfOther(id cluster.ID) bool { return m.Line(serverID) != "" && !m.AreOf(id) }
