package kubeadm

import (
	"flag"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"k8s.io/klog/v2"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

const (
	modeVariable = "ETCDJOIN_KUBEADM"
	patchedMode  = "patched" // set by execPatched
)

var (
	update  = flag.Bool("update", false, "write the comparison to README.md")
	program = flag.String("program", "", "build kubeadm with the adapter to this `path`, and run no tests")
)

// original is true while the tests run on unchanged kubeadm.
var original bool

func TestMain(m *testing.M) {
	if flag.Parse(); *program != "" {
		if err := buildProgram(*program); err != nil {
			log.Fatal(err)
		}
		return
	}
	klog.SetSlogLogger(slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelDebug})))
	switch {
	case os.Getenv(modeVariable) == patchedMode:
		os.Remove(os.Args[0]) // the temporary binary of execPatched
		os.Remove(filepath.Dir(os.Args[0]))
	case level.Has(level.All):
		original = true
		log.Print("unchanged kubeadm:")
		m.Run()
		log.Print("kubeadm with etcdjoin:")
		fallthrough
	default:
		log.Fatal(execPatched())
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		*update = *update && code == 0
		if err := reportComparison(); err != nil {
			log.Fatal(err)
		}
		os.Exit(code)
	}))
}

// logged holds the log of kubeadm and the library.
var logged lines

type lines struct {
	mu  sync.Mutex
	all []line
}

type line struct {
	at   time.Time
	text string
}

func (l *lines) Write(text []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, line{time.Now(), string(text)})
	return len(text), nil
}

// with returns the lines that contain all of the words.
func (l *lines) with(words ...string) (found []line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.all {
		has := true
		for _, word := range words {
			has = has && strings.Contains(line.text, word)
		}
		if has {
			found = append(found, line)
		}
	}
	return found
}
