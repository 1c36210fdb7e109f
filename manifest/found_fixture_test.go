package manifest

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// founderHost has a ready-made config whose Start hook also acts as etcd: it creates the log of the
// cluster that the file describes, and then reports itself healthy.
type founderHost struct {
	spec    Spec
	config  member.Config
	states  []string // the file's state at each start
	healthy atomic.Bool
}

var founderForms = []string{"static pod", "config file", "systemd", "existing pod"}

func newFounderHost(t *testing.T, form string) *founderHost {
	h := &founderHost{spec: hookSpec(t)}
	configs := hosts(t, h.spec)
	dir := dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(handWrittenFiles(h.spec.DataDir)[StaticPod])})
	var err error
	configs["existing pod"], err = ExistingPod(filepath.Join(dir, "etcd.yaml"))
	require.NoError(t, err)
	metrics := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !h.healthy.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(metrics.Close)
	h.config = configs[form]
	h.config.MetricsURL, h.config.Exited = metrics.URL, nil
	h.config.Start = func(ctx context.Context, start member.StartSpec) error {
		if err := configs[form].Start(ctx, start); err != nil {
			return err
		}
		file := h.file()
		h.states = append(h.states, file.state)
		if file.state == "new" {
			writeFoundersLog(t, h.spec.DataDir, file.token)
		}
		h.healthy.Store(true)
		return nil
	}
	return h
}

func (h *founderHost) file() memberFile {
	file := h.config.HostFile.(*hostFile)
	return readMemberFile(file.form, file.path)
}

func (h *founderHost) ensure(ctx context.Context) (founded bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}.Ensure(ctx, h.config)
}

// afterEachStart returns an Exited hook that reports exit, except in the call before a start.
func afterEachStart(exit *cluster.ExitError) func(context.Context) *cluster.ExitError {
	return func(ctx context.Context) *cluster.ExitError {
		if hostfile.Of[hostfile.ExitedCall](ctx).StartTime.IsZero() {
			return nil
		}
		return exit
	}
}

// protoMessage encodes numbers and bytes as the fields 1, 2 and so on.
func protoMessage(fields ...any) (b []byte) {
	for i, field := range fields {
		number := protowire.Number(i + 1)
		switch v := field.(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(v))
		case uint64:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), v)
		case []byte:
			b = protowire.AppendBytes(protowire.AppendTag(b, number, protowire.BytesType), v)
		}
	}
	return b
}

// writeFoundersLog writes the write-ahead log of an unused cluster: its IDs, and the committed add of its founder.
func writeFoundersLog(t *testing.T, dataDir, token string) {
	writeLogOf(t, dataDir, token, joiner.PeerURLs...)
}

// writeLogOf is writeFoundersLog for a founder with other peer URLs.
func writeLogOf(t *testing.T, dataDir, token string, peerURLs ...string) {
	const metadataType, entryType, stateType, crcType = 1, 2, 3, 4
	const confChange, term, index = 1, 1, 1
	var log []byte
	var sum uint32
	add := func(kind int, data []byte) {
		sum = crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), data)
		record := protoMessage(kind, uint64(sum), data)
		log = append(binary.LittleEndian.AppendUint64(log, uint64(len(record))), record...)
	}
	memberID, clusterID := foundedIDs(peerURLs, token)
	addFounder := protoMessage(0, 0, uint64(memberID), fmt.Appendf(nil, `{"peerURLs":%q}`, peerURLs))
	add(crcType, nil)
	add(metadataType, protoMessage(uint64(memberID), uint64(clusterID)))
	add(entryType, protoMessage(confChange, term, index, addFounder))
	add(stateType, protoMessage(term, uint64(memberID), index))
	path := filepath.Join(dataDir, someWAL)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, log, 0o600))
}

// serveMetrics gives the host a metrics port that is always healthy. metrics handles only /metrics.
func (h *founderHost) serveMetrics(t *testing.T, metrics http.HandlerFunc) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/metrics" {
			metrics(w, r)
		}
	}))
	t.Cleanup(server.Close)
	h.config.MetricsURL = server.URL
}

func writeServerIDs(w http.ResponseWriter, ids ...cluster.ID) {
	for _, id := range ids {
		fmt.Fprintf(w, "etcd_server_id{server_id=\"%x\"} 1\n", uint64(id))
	}
}

// foundedUnit returns a host whose founding was interrupted after the first start.
func foundedUnit(t *testing.T) (h *founderHost, unitFile string) {
	h = newFounderHost(t, "systemd")
	ctx, cancel := context.WithCancel(t.Context())
	start := h.config.Start
	h.config.Start = func(ctx context.Context, s member.StartSpec) error { defer cancel(); return start(ctx, s) }
	_, err := h.ensure(ctx)
	require.ErrorIs(t, err, context.Canceled)
	return h, h.config.HostFile.(*hostFile).rendered.(renderedUnit).unitFile
}
