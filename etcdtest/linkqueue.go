package etcdtest

import (
	"io"
	"sync"
	"time"
)

// A chunk is the data and the time of one read.
type chunk struct {
	data []byte
	at   time.Time
}

// A queue buffers one direction of a connection. Its size is limited, because a large buffer would
// hide a throttle from the sender.
type queue struct {
	capacity func() int // returns the current capacity in bytes
	mu       sync.Mutex
	moved    sync.Cond
	chunks   []chunk
	bytes    int
	err      error // the error that ended the reading
}

func newQueue(capacity func() int) *queue {
	q := &queue{capacity: capacity}
	q.moved.L = &q.mu
	return q
}

// fill reads src to its end.
func (q *queue) fill(src io.Reader) {
	buf := make([]byte, chunkBytes)
	for {
		n, err := src.Read(buf[:q.room()])
		q.put(buf[:n], err)
		if err != nil {
			return
		}
	}
}

// room waits for free space and returns the size of the next read.
func (q *queue) room() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	for {
		if free := q.capacity() - q.bytes; free > 0 {
			return min(free, chunkBytes)
		}
		q.moved.Wait()
	}
}

func (q *queue) put(data []byte, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(data) > 0 {
		q.chunks = append(q.chunks, chunk{data: append([]byte{}, data...), at: time.Now()})
		q.bytes += len(data)
	}
	q.err = err
	q.moved.Broadcast()
}

// take waits for the next chunk, or for the error that ended the reading.
func (q *queue) take() (chunk, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.chunks) == 0 && q.err == nil {
		q.moved.Wait()
	}
	if len(q.chunks) == 0 {
		return chunk{}, q.err
	}
	first := q.chunks[0]
	q.chunks = q.chunks[1:]
	return first, nil
}

// passed frees n bytes of the capacity.
func (q *queue) passed(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= n
	q.moved.Broadcast()
}

// drain discards the remaining chunks, so that fill can return.
func (q *queue) drain() {
	for {
		c, err := q.take()
		if err != nil {
			return
		}
		q.passed(len(c.data))
	}
}

// pauses replays the gaps between chunks that Freeze or Drop held, so that the server executes a
// request before its cancellation arrives. The total is limited to pausesKept. Otherwise a stream of
// heartbeats would stay late by the whole time it was held.
type pauses struct {
	last, thawed time.Time
	left         time.Duration
}

const pausesKept = time.Second

// thaw records when forwarding resumed. Chunks read before that time count as held.
func (p *pauses) thaw(now time.Time) { p.thawed, p.left = now, pausesKept }

// before returns how long to wait before forwarding a chunk that was read at the given time.
func (p *pauses) before(at time.Time) time.Duration {
	gap := at.Sub(p.last)
	p.last = at
	if !at.Before(p.thawed) {
		return 0
	}
	gap = min(gap, p.left)
	p.left -= gap
	return gap
}
