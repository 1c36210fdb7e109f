package statefile_test

import (
	"context"
	"log"
	"log/slog"
	"time"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

// A join saves its next action. After a crash, the next process knows that a join is pending and
// which member entry is its own.
func ExampleFile() {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{"http://10.0.0.1:2379"}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	state := statefile.File{Path: "/var/lib/etcd-join.json"} // must survive a reboot
	pending, err := state.Pending(ctx)
	if err != nil {
		log.Fatal(err)
	}
	if pending {
		log.Print("continuing an interrupted join")
	}
	installed, err := (&manifest.Process{Program: "/usr/local/bin/etcd"}).Version(ctx)
	if err != nil {
		log.Fatal(err)
	}
	spec := manifest.Spec{Version: installed}
	config := spec.Systemd("/etc/systemd/system/etcd.service", nil)
	config.State = state
	config.Logger = slog.Default()
	if _, err := etcdjoin.Join(ctx, client, "node-2", "http://10.0.0.2:2380", config); err != nil {
		log.Fatal(err)
	}
}
