//go:build unix

// Package ownhooks has hooks for a child process that follow the rules of "Your own hooks" in docs/hosts.md.
// Copy this file into your program.
package ownhooks

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// stopWithin is how long a server gets to exit. etcd needs 7 seconds for each client port with an open watch.
const stopWithin = 20 * time.Second

// A childEtcd runs etcd as a child process. Its methods startEtcd, stopEtcd and etcdExited are the hooks
// Start, StopMember and Exited of member.Config.
//
// These hooks leave the server of an earlier run of the program running. Unlike the hooks of package manifest,
// they can neither stop that server nor report its exit. So Restart works only in the run that has started etcd.
// In a later run, Leave and Replace wait until the removed server has exited by itself. If it hangs, kill it and repeat the call.
type childEtcd struct {
	program string           // the binary from which you read Config.ServerVersion
	data    manifest.DataDir // the same value as Config.DataDir
	logDir  string           // each start creates a log file here
	// flags returns etcd's arguments: its name, its data directory, its listen and advertise URLs,
	// --initial-cluster-state=existing, and InitialCluster as --initial-cluster.
	flags func(member.StartSpec) []string

	running atomic.Bool
	exit    atomic.Pointer[cluster.ExitError]

	mu      sync.Mutex       // protects the fields below
	last    member.StartSpec // the argument of the last start
	process *os.Process      // the last server; nil if none was started
	ended   chan struct{}    // closed after the exit of that server
}

func (c *childEtcd) startEtcd(ctx context.Context, s member.StartSpec) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	unchanged := s.MemberID == c.last.MemberID && s.InitialCluster == c.last.InitialCluster
	if c.running.Load() && (s.Restart || unchanged) {
		return nil
	}
	c.end(os.Kill)
	if s.Restart { // with only itself in this flag, a member exits if its data is lost
		s.InitialCluster = manifest.InitialCluster{{Name: s.Name, PeerURLs: s.PeerURLs}}.String()
	}
	log, err := os.CreateTemp(c.logDir, "etcd-*.log") // with a pipe, etcd would die after this program's end
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(c.program, c.flags(s)...) //nolint:noctx // the server outlives the hook
	cmd.Stdout, cmd.Stderr = log, log
	// Without a process group of its own, etcd would also receive a Ctrl-C that cancels this program's call.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil { // not cmd.Run, which waits until etcd exits
		return err
	}
	ended := make(chan struct{})
	c.last, c.process, c.ended = s, cmd.Process, ended
	c.running.Store(true)
	c.exit.Store(nil)
	go func() {
		defer close(ended)
		_ = cmd.Wait()
		c.running.Store(false)
		if s.Restart && c.inUse(ctx) { // the server of an earlier run has the ports, so the join can continue
			return
		}
		c.exit.Store(&cluster.ExitError{Code: cmd.ProcessState.ExitCode(), Output: endOfLog(log.Name()), Ended: time.Now()})
	}()
	return nil
}

func (c *childEtcd) stopEtcd(ctx context.Context, s member.StartSpec) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	removed := !s.Restart
	if removed && c.running.Load() && s.MemberID != c.last.MemberID {
		return nil // another member has taken over this host
	}
	c.end(syscall.SIGTERM)
	// The server of an earlier run exits by itself if it learns of its removal.
	for deadline := time.Now().Add(stopWithin); c.inUse(ctx); time.Sleep(200 * time.Millisecond) {
		if !removed || time.Now().After(deadline) {
			return errors.New("these hooks cannot stop the etcd of an earlier run; stop it yourself and repeat the call, on one host at a time")
		}
	}
	return ctx.Err() // inUse can miss the server after the end of ctx
}

func (c *childEtcd) etcdExited(context.Context) *cluster.ExitError { return c.exit.Load() }

// end sends a signal to the last server, and waits for its exit. It kills a server that needs too long.
func (c *childEtcd) end(signal os.Signal) {
	process := c.process
	if process == nil {
		return
	}
	defer time.AfterFunc(stopWithin, func() { _ = process.Kill() }).Stop()
	_ = process.Signal(signal) // fails if the server has already exited
	<-c.ended
}

// inUse reports whether a server has locked the database file. It returns false if the data cannot be read.
func (c *childEtcd) inUse(ctx context.Context) bool {
	history, _ := c.data.History(ctx)
	return history.Locked
}

// endOfLog returns the last 64 KiB of a log, in which the library finds the cause of an exit.
func endOfLog(path string) string {
	log, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer log.Close()
	_, _ = log.Seek(-64<<10, io.SeekEnd) // fails for a shorter log, which is then read from its start
	end, _ := io.ReadAll(log)
	return string(end)
}
