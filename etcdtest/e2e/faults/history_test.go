package faults_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const (
	clients = 8
	// requestTimeout limits each request. A write that times out has an unknown result and may take
	// effect at any later time.
	requestTimeout = 3 * time.Second
	// epoch is how long a key is used. Changing keys limits the writes with an unknown result per key, so
	// that the linearizability check can finish.
	epoch = 2 * time.Second
	// checkTimeout limits the check of one key. A timeout fails the test.
	checkTimeout = 2 * time.Minute
)

// load runs clients that read and write continuously, and records their history. They use gRPC
// directly, because clientv3 retries writes.
type load struct {
	tls     *tls.Config // nil for plain HTTP
	began   time.Time
	stop    chan struct{}
	wg      sync.WaitGroup
	mu      sync.Mutex
	history []porcupine.Operation
	keys    map[string]bool
	acks    []time.Duration // the times of acknowledged writes, relative to began
	open    int
}

// access is one operation on a key: a read, or a write of a unique value.
type access struct {
	key   string
	write bool
	value string
}

// registers models each key as an independent register.
var registers = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, op := range history {
			key := op.Input.(access).key
			byKey[key] = append(byKey[key], op)
		}
		var parts [][]porcupine.Operation
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		if in := input.(access); in.write {
			return true, in.value
		}
		return output == state, state
	},
}

// underLoad starts clients for these servers. Some of the servers may be down.
func underLoad(t *testing.T, servers []*etcdtest.Server, clientTLS *tls.Config) *load {
	t.Helper()
	l := &load{tls: clientTLS, began: time.Now(), stop: make(chan struct{}), keys: map[string]bool{}}
	for i := range clients {
		var stubs []pb.KVClient
		for j := range servers { // each client begins with a different server
			stub, end := l.stubOf(t, servers[(i+j)%len(servers)])
			stubs = append(stubs, stub)
			t.Cleanup(end)
		}
		l.wg.Go(func() { l.client(i, stubs) })
	}
	t.Cleanup(l.end)
	return l
}

func (l *load) stubOf(t *testing.T, s *etcdtest.Server) (pb.KVClient, func()) {
	t.Helper()
	transport := insecure.NewCredentials()
	if l.tls != nil {
		transport = credentials.NewTLS(l.tls)
	}
	_, address, _ := strings.Cut(s.ClientURL, "://")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(transport), grpc.WithDisableRetry())
	require.NoError(t, err)
	return pb.NewKVClient(conn), func() { _ = conn.Close() }
}

// end stops the clients.
func (l *load) end() {
	l.mu.Lock()
	select {
	case <-l.stop:
	default:
		close(l.stop)
	}
	l.mu.Unlock()
	l.wg.Wait()
}

func (l *load) client(i int, stubs []pb.KVClient) {
	r := rand.New(rand.NewPCG(uint64(i), 1))
	for n, at := 0, 0; ; n++ {
		op := access{key: fmt.Sprintf("storm/%d/%d", time.Since(l.began)/epoch, r.IntN(4)), write: r.IntN(2) == 0, value: fmt.Sprintf("%d.%d", i, n)}
		if !l.do(stubs[at%len(stubs)], i, op, requestTimeout) {
			at++ // switches to the next server
		}
		select {
		case <-l.stop:
			return
		case <-time.After(time.Duration(20+r.IntN(20)) * time.Millisecond):
		}
	}
}

// do runs and records one operation. A failed read is ignored. A write without a response may take
// effect at any later time.
func (l *load) do(stub pb.KVClient, client int, op access, timeout time.Duration) (answered bool) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	call := time.Since(l.began)
	got, err := send(ctx, stub, op)
	returned := time.Since(l.began)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[op.key] = true
	record := porcupine.Operation{ClientId: client, Input: op, Output: got, Call: int64(call), Return: int64(returned)}
	switch {
	case err == nil && op.write:
		l.acks = append(l.acks, returned)
	case err == nil:
	case op.write:
		record.Return = math.MaxInt64
		l.open++
	default:
		return false
	}
	l.history = append(l.history, record)
	return err == nil
}

func send(ctx context.Context, stub pb.KVClient, op access) (string, error) {
	if op.write {
		_, err := stub.Put(ctx, &pb.PutRequest{Key: []byte(op.key), Value: []byte(op.value)}, grpc.WaitForReady(true))
		return "", err
	}
	resp, err := stub.Range(ctx, &pb.RangeRequest{Key: []byte(op.key)}, grpc.WaitForReady(true))
	if err != nil || len(resp.Kvs) == 0 {
		return "", err
	}
	return string(resp.Kvs[0].Value), nil
}

// outage returns the longest time without an acknowledged write in the interval, including a gap at
// its end.
func (l *load) outage(from, to time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	begin, end := from.Sub(l.began), to.Sub(l.began)
	longest, last := time.Duration(0), begin
	for _, at := range append(slices.Sorted(slices.Values(l.acks)), end) {
		if at > begin && at <= end {
			longest, last = max(longest, at-last), at
		}
	}
	return longest
}

// clientStats counts the clients' writes. lost is the number of keys with a history that is not linearizable.
type clientStats struct{ writes, open, lost int }

// check stops the clients, reads every key again on each running voter to detect lost writes, and checks that
// the history of each key is linearizable.
func (l *load) check(t *testing.T, voters []*etcdtest.Server) (c clientStats) {
	t.Helper()
	l.end()
	for _, s := range voters {
		if !s.Running() {
			continue
		}
		stub, end := l.stubOf(t, s)
		t.Cleanup(end)
		for key := range l.keys {
			// The voter may still be recovering from the last fault, or may not have applied its promotion.
			read := func() bool { return l.do(stub, clients, access{key: key}, 20*time.Second) }
			require.Eventually(t, read, time.Minute, 100*time.Millisecond, "a key cannot be read on %s at the end", s.Name)
		}
	}
	for _, ofKey := range registers.Partition(l.history) {
		result := porcupine.CheckOperationsTimeout(registers, ofKey, checkTimeout)
		require.NotEqual(t, porcupine.Unknown, result, "the linearizability check of a key timed out")
		if result == porcupine.Illegal {
			c.lost++
		}
	}
	c.writes, c.open = len(l.acks), l.open
	return c
}

func TestHistoryCheckDetectsLostAndStaleValues(t *testing.T) {
	t.Parallel()
	op := func(call, returned int64, write bool, value string) porcupine.Operation {
		in, out := access{"k", write, value}, ""
		if !write {
			in.value, out = "", value
		}
		return porcupine.Operation{Input: in, Output: out, Call: call, Return: returned}
	}
	open := op(1, math.MaxInt64, true, "open")
	for name, tc := range map[string]struct {
		history []porcupine.Operation
		want    porcupine.CheckResult
	}{
		"a read after a write":               {[]porcupine.Operation{op(1, 2, true, "a"), op(3, 4, false, "a")}, porcupine.Ok},
		"a lost write":                       {[]porcupine.Operation{op(1, 2, true, "a"), op(3, 4, false, "")}, porcupine.Illegal},
		"a stale read":                       {[]porcupine.Operation{op(1, 2, true, "a"), op(3, 4, true, "b"), op(5, 6, false, "a")}, porcupine.Illegal},
		"a timed-out write is applied late":  {[]porcupine.Operation{open, op(3, 4, true, "a"), op(5, 6, false, "a"), op(7, 8, false, "open")}, porcupine.Ok},
		"a timed-out write is never applied": {[]porcupine.Operation{open, op(3, 4, true, "a"), op(5, 6, false, "a")}, porcupine.Ok},
		"a write is applied twice":           {[]porcupine.Operation{op(1, 2, true, "a"), op(3, 4, false, "a"), op(5, 6, true, "b"), op(7, 8, false, "b"), op(9, 10, false, "a")}, porcupine.Illegal},
		"a write to another key":             {[]porcupine.Operation{{Input: access{"other", true, "x"}, Output: "", Call: 1, Return: 2}, op(3, 4, false, "")}, porcupine.Ok},
	} {
		require.Equal(t, tc.want, porcupine.CheckOperationsTimeout(registers, tc.history, checkTimeout), name)
	}
}
