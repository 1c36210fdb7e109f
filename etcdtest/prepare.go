package etcdtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// Prepare builds the servers of these releases in the background and reports each build on standard
// error. Call it in TestMain, so that other tests run during the build. Tests that need a server
// wait for it, and fail if it cannot be built. stop cancels unfinished builds.
//
//	func TestMain(m *testing.M) {
//		stop := etcdtest.Prepare("3.7.5")
//		code := m.Run()
//		stop()
//		os.Exit(code)
//	}
func Prepare(versions ...string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for _, v := range versions {
			if built(v) || ctx.Err() != nil {
				continue
			}
			fmt.Fprintf(os.Stderr, "etcdtest: building etcd %s, once for this machine; tests that need it wait\n", v)
			_, _ = build(ctx, v)
		}
	})
	return func() { cancel(); wg.Wait() }
}

// built reports whether the server is in the cache already.
func built(version string) bool {
	r := recipe{version: version}
	dir, err := r.cacheDir()
	return err == nil && hasBinary(filepath.Join(dir, r.name()))
}
