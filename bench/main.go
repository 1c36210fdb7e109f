// Command bench measures joins and the other calls on real servers. It compares this library with kubeadm and
// the other methods in README.md. Compare only figures from the same run.
//
//	go run . -short                                               # six minutes on two idle cores
//	go run . -json samples.json -markdown README.md -plot plots   # everything, up to 90 minutes
//	go run . -from samples.json -markdown README.md -plot plots   # the table and the plots, without measuring
//
// The module is outside the workspace, because kubeadm would raise the dependency versions
// of the other modules. Its tests check the library's static pod against the kubelet's
// validation and against kubeadm's pod.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

func main() {
	runtime.SetDefaultGOMAXPROCS() // the servers use the default, and the report records it
	o, err := parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err == nil {
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		err = o.run(ctx, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}
