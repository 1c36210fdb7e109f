package network_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	library "github.com/etcdjoin/etcdjoin"
)

const (
	applicationVar = "ETCDJOIN_TEST_APPLICATION" // set if this program is the application
	connectionFile = "connection"
	attemptsFile   = "attempts"
	keyPrefix      = "app/"
)

// The test program also runs on a host of its own, as an application that writes until that host ends.
func init() {
	if os.Getenv(applicationVar) != "" {
		runApplication()
	}
}

// connection holds the application's endpoints and credentials.
type connection struct {
	Number int // increases with each change
	Dial   library.DialConfig
}

// attempt is one write of the application.
type attempt struct {
	Key        string
	Connection int
	Ended      time.Time
	Err        string // "" if the write was acknowledged
	Voters     int    // 0 if the member list was unreadable
}

func runApplication() {
	var client *clientv3.Client
	var current connection
	for n := 0; ; n++ {
		time.Sleep(100 * time.Millisecond)
		var wanted connection
		text, _ := os.ReadFile(connectionFile)
		if json.Unmarshal(text, &wanted) == nil && wanted.Number != current.Number {
			if next, err := dialEtcd(request{Dial: wanted.Dial}); err == nil {
				if client != nil {
					_ = client.Close()
				}
				client, current = next, wanted
			}
		}
		if client != nil {
			a := writeAndCountVoters(client, fmt.Sprint(keyPrefix, n))
			a.Connection = current.Number
			_ = json.NewEncoder(os.Stdout).Encode(a)
		}
	}
}

func writeAndCountVoters(client *clientv3.Client, key string) attempt {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_, err := client.Put(ctx, key, "")
	a := attempt{Key: key, Ended: time.Now()}
	if err != nil {
		a.Err = err.Error()
	}
	if list, err := client.MemberList(ctx); err == nil {
		for _, m := range list.Members {
			if !m.IsLearner {
				a.Voters++
			}
		}
	}
	return a
}

// application controls that program from the test.
type application struct {
	*host
	connection
}

func (a *application) start() {
	self, err := os.Executable()
	require.NoError(a.t, err)
	a.run(applicationVar + "=1 " + self + " >" + attemptsFile + " 2>application.log &")
}

// reconnect gives the application the current value of a.Dial, and waits for a write with it.
func (a *application) reconnect() {
	a.t.Helper()
	a.Number++
	text, err := json.Marshal(a.connection)
	require.NoError(a.t, err)
	a.writeFile(connectionFile, string(text))
	a.awaitWrite()
}

// awaitWrite waits for a new acknowledged write, after which the application has also read the member list.
func (a *application) awaitWrite() {
	a.t.Helper()
	since := time.Now()
	succeeded := func(w attempt) bool {
		return w.Err == "" && w.Voters > 0 && w.Connection == a.Number && w.Ended.After(since)
	}
	for all := a.attempts(); !slices.ContainsFunc(all, succeeded); all = a.attempts() {
		require.Less(a.t, time.Since(since), time.Minute, "the application cannot write; its last attempt: %+v", all[max(len(all)-1, 0):])
		time.Sleep(100 * time.Millisecond)
	}
}

func (a *application) attempts() (all []attempt) {
	text, _ := os.ReadFile(filepath.Join(a.dir, attemptsFile))
	for line := range strings.Lines(string(text)) {
		var w attempt
		if json.Unmarshal([]byte(line), &w) == nil { // the last line can be incomplete
			all = append(all, w)
		}
	}
	return all
}
