// Package etcdtools builds etcd's command-line tools. They are built in the module of a server, so they
// share its compiled packages.
package etcdtools

import (
	"strings"
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const etcdctlSource = `package main

import "go.etcd.io/etcd/etcdctl/v3/ctlv3"

func main() { ctlv3.MustStart() }
`

const etcdctl34Source = `package main

import "go.etcd.io/etcd/etcdctl/ctlv3"

func main() { ctlv3.Start() }
`

// etcdutlSource has only two subcommands, because etcdutl's own list is in its package main.
const etcdutlSource = `package main

import (
	"os"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
)

func main() {
	root := &cobra.Command{Use: "etcdutl"}
	root.PersistentFlags().StringVarP(&etcdutl.OutputFormat, "write-out", "w", "simple", "")
	root.AddCommand(etcdutl.NewSnapshotCommand(), etcdutl.NewVersionCommand())
	if root.Execute() != nil {
		os.Exit(1)
	}
}
`

// Etcdctl returns the path of a release's etcdctl.
func Etcdctl(t *testing.T, release string) string {
	t.Helper()
	if strings.HasPrefix(release, "3.4.") {
		return etcdtest.Program(t, release, etcdctl34Source)
	}
	return etcdtest.Program(t, release, etcdctlSource)
}

// Restorer returns the path of the program that restores a release's snapshots: etcdutl, or etcdctl for 3.4.
func Restorer(t *testing.T, release string) string {
	t.Helper()
	if strings.HasPrefix(release, "3.4.") {
		return Etcdctl(t, release)
	}
	return etcdtest.Program(t, release, etcdutlSource)
}
