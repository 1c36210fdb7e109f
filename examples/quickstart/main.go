// Quickstart grows an etcd cluster on this machine from one member to three while clients write.
// Then it checks that every member has all acknowledged writes.
//
//	go run ./examples/quickstart [-size MiB] [-voters N]
//
// Start reading at join in demo.go. The servers run inside this process, on the loopback interface
// and in a temporary directory. Ctrl-C undoes the current join; a second Ctrl-C exits immediately.
//
// The exit code is 1 if a join failed or a write was lost, 2 for invalid flags, and 130 after Ctrl-C.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
)

const exitFailed, exitUsage, exitInterrupted = 1, 2, 130

func main() {
	log.SetFlags(0)
	log.SetPrefix("quickstart: ")
	voters := flag.Int("voters", 3, "final number of voters, 1 to 7; an odd number is recommended")
	mib := flag.Int("size", 0, "MiB to write before the joins; more data makes the catch-up longer")
	flag.Parse()
	if err := checkFlags(*voters, *mib); err != nil {
		log.Print(err)
		os.Exit(exitUsage)
	}
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	dir, err := os.MkdirTemp("", "etcdjoin-quickstart-")
	if err != nil {
		log.Fatal(err)
	}
	exit := func(code int) {
		os.RemoveAll(dir)
		os.Exit(code)
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-signals
		fmt.Println("interrupted: undoing the current join; press Ctrl-C again to exit immediately")
		cancel()
		<-signals
		exit(exitInterrupted)
	}()
	d := &demo{dir: dir, out: os.Stdout}
	switch err := d.run(ctx, *voters, *mib); {
	case errors.Is(err, context.Canceled):
		exit(exitInterrupted)
	case err != nil:
		log.Print(err)
		exit(exitFailed)
	}
	exit(0)
}

func checkFlags(voters, mib int) error {
	switch {
	case flag.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: only flags are accepted", flag.Arg(0))
	case voters < 1 || voters > 7:
		return fmt.Errorf("-voters %d: must be from 1 to 7, the largest size that etcd recommends", voters)
	case mib < 0 || mib > 2048:
		return fmt.Errorf("-size %d: must be from 0 to 2048 MiB; each member stores the data twice on this disk", mib)
	}
	return nil
}
