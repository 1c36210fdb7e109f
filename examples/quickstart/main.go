// Quickstart demonstrates the library on this machine. It starts an etcd cluster of one member and
// joins more members as learners, while clients write continuously. Then it reads back all
// acknowledged writes through every member.
//
//	go run ./examples/quickstart [-size MiB] [-voters N]
//
// It shows each join as it happens, with a progress bar if the output is a terminal. Then it prints
// a table of the members and the line
//
//	writes: N acknowledged, 0 lost
//
// Ctrl-C undoes the current join and keeps the voters; a second Ctrl-C exits immediately. All data
// is in a temporary directory that is deleted on exit. The servers listen only on the loopback
// interface.
//
// The exit code is 0 on success, 1 if a join failed or a write was lost, 2 for invalid flags, and
// 130 after an interrupt if no write was lost. (go run exits with 1 for every code except 0.)
//
// See join in demo.go for how to use the library. cluster.go and server.go run the servers, which
// an installer would start by other means. writers.go writes and checks the data; show.go and
// table.go print the output.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// The exit codes.
const (
	exitDone        = 0
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130 // the shell convention for SIGINT
)

const (
	// maxVoters is etcd's own advice: seven members survive three failures, and
	// each further one makes every write slower.
	maxVoters = 7
	// maxMiB keeps a wrong number from filling the disk: each member holds the
	// data in its log and in its database.
	maxMiB = 2048
)

func main() { os.Exit(run(context.Background(), os.Args[1:], os.Stdout, os.Stderr)) }

// run runs the program and returns the exit code. Cancelling ctx acts like the first Ctrl-C.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	switch {
	case errors.Is(err, flag.ErrHelp):
		return exitDone
	case err != nil:
		fmt.Fprintln(stderr, "quickstart:", err)
		return exitUsage
	}
	dir, err := os.MkdirTemp("", "etcdjoin-quickstart-")
	if err != nil {
		fmt.Fprintln(stderr, "quickstart:", err)
		return exitFailed
	}
	defer os.RemoveAll(dir)
	ctx, stop := interruptible(ctx, func() {
		os.RemoveAll(dir)
		os.Exit(exitInterrupted)
	})
	defer stop()
	return demonstrate(ctx, o, dir, stdout, stderr)
}

// options holds the values of the flags.
type options struct {
	voters int // final number of voters
	mib    int // MiB to write before the joins
}

// parse parses the flags. It suppresses the flag package's own output, so that an error is printed
// as one line.
func parse(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("quickstart", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.IntVar(&o.voters, "voters", 3, "final number of voters, 1 to 7; an odd number is recommended")
	flags.IntVar(&o.mib, "size", 0, "MiB to write before the joins; more data makes the catch-up longer")
	err := flags.Parse(args)
	switch {
	case errors.Is(err, flag.ErrHelp):
		usage(flags, stderr)
		return o, err
	case err != nil:
		return o, err
	case flags.NArg() > 0:
		return o, fmt.Errorf("unexpected argument %q: only flags are accepted", flags.Arg(0))
	}
	return o, o.check()
}

func usage(flags *flag.FlagSet, w io.Writer) {
	fmt.Fprintln(w, "Joins members to a small etcd cluster under load, as learners. Flags:")
	flags.SetOutput(w)
	flags.PrintDefaults()
}

// check returns an error for the first flag that is out of range.
func (o options) check() error {
	switch {
	case o.voters < 1:
		return fmt.Errorf("-voters %d: a cluster has at least one member", o.voters)
	case o.voters > maxVoters:
		return fmt.Errorf("-voters %d: etcd advises against more than %d, because each voter makes every write slower", o.voters, maxVoters)
	case o.mib < 0:
		return fmt.Errorf("-size %d: must not be negative", o.mib)
	case o.mib > maxMiB:
		return fmt.Errorf("-size %d: at most %d MiB, because each member stores the data twice on this disk", o.mib, maxMiB)
	}
	return nil
}

// interruptible ends the context it returns at the first SIGINT or SIGTERM, and
// calls force at the second.
func interruptible(parent context.Context, force func()) (context.Context, func()) {
	ctx, cancel := context.WithCancel(parent)
	done := make(chan struct{})
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		for _, act := range []func(){cancel, force} {
			select {
			case <-signals:
				act()
			case <-done:
				return
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		cancel()
	}
}
