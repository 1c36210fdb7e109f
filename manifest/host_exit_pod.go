package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

const (
	podLogsDir      = "/var/log/pods" // the kubelet's default
	podStartsWithin = 20 * time.Second
	maxLogTail      = 64 << 10
)

// podExited returns the Exited hook for the pod at path. The hook reports a container that has failed again after
// a restart, and warns if the kubelet has not started the pod. It infers an exit from etcd's output, because
// the container's log shows neither an exit code nor a kill.
func podExited(path, logsDir string) func(context.Context) *cluster.ExitError {
	return func(ctx context.Context) *cluster.ExitError {
		info, statErr := os.Stat(path)
		settings, err := location{StaticPod, path}.load()
		if statErr != nil || err != nil {
			return nil //nolint:nilerr // the state of a stopped or unreadable pod is unknown
		}
		dir := settings.pod.logDir(logsDir)
		file, restarts := newestLog(dir)
		run := parseContainerLog(tailOf(file))
		if run.began.Before(info.ModTime()) { // the log is missing or empty, or belongs to an earlier pod
			// The time since the start counts too, because a restart, as at boot, keeps the file's old modification time.
			overdue := min(time.Since(info.ModTime()), time.Since(hostfile.StartTime(ctx))) > podStartsWithin
			if overdue && !containerIsStarting(dir, restarts) && !locked(settings.dataDir().database()) {
				warnf(ctx, "the kubelet has not started etcd from %s: %s has no log of it. "+
					"Next: check that the image %s and the pod's host paths exist, and read the kubelet's log",
					path, cmp.Or(dir, logsDir), settings.spec.Pod.Image)
			}
			return nil
		}
		if restarts == 0 { // the kubelet's first restart may still succeed
			return nil
		}
		return run.exit()
	}
}

// containerIsStarting reports whether the runtime has just created the log of this run, which it does before
// etcd writes its first line. If the previous run has left an empty log too, the runtime cannot start etcd.
func containerIsStarting(dir string, restarts int) bool {
	justCreated := time.Since(emptyLogTime(dir, restarts)) < podStartsWithin
	previousIsEmpty := !emptyLogTime(dir, restarts-1).IsZero()
	return justCreated && !previousIsEmpty
}

// emptyLogTime returns when the log of a run was created; zero if it is missing or has output.
func emptyLogTime(dir string, restarts int) time.Time {
	info, err := os.Stat(filepath.Join(dir, strconv.Itoa(restarts)+".log"))
	if dir == "" || err != nil || info.Size() > 0 {
		return time.Time{}
	}
	return info.ModTime()
}

// logDir returns the etcd container's folder in the newest NAMESPACE_NAME-NODE_UID; "" if there is none.
func (p *podScan) logDir(logsDir string) (dir string) {
	meta := child(p.root, "metadata")
	prefix := cmp.Or(scalar(child(meta, "namespace")), "default") + "_" + nameOf(meta) + "-"
	all, _ := os.ReadDir(logsDir) // the caller warns of a missing log
	var bestTime time.Time
	var bestNode string
	for _, entry := range all {
		rest, matches := strings.CutPrefix(entry.Name(), prefix)
		info, err := entry.Info()
		if !matches || err != nil {
			continue
		}
		node, uid, _ := strings.Cut(rest, "_")
		// Only the API server's UIDs have dashes, unless the file sets its own UID.
		fromAPIServer := strings.Contains(uid, "-") && uid != scalar(child(meta, "uid"))
		// The pod NAME-events also matches the prefix, and appears to have the node "events-NODE".
		isOtherPod := strings.HasSuffix(node, "-"+bestNode)
		bestIsOtherPod := strings.HasSuffix(bestNode, "-"+node)
		if fromAPIServer || isOtherPod {
			continue
		}
		if info.ModTime().After(bestTime) || bestIsOtherPod {
			dir = filepath.Join(logsDir, entry.Name(), nameOf(p.container))
			bestTime = info.ModTime()
			bestNode = node
		}
	}
	return dir
}

// newestLog returns the file N.log with the highest N, which counts the container's restarts.
func newestLog(dir string) (file string, restarts int) {
	all, _ := os.ReadDir(dir)
	for _, entry := range all {
		if n, err := strconv.Atoi(strings.TrimSuffix(entry.Name(), ".log")); err == nil && n >= restarts {
			file, restarts = filepath.Join(dir, entry.Name()), n
		}
	}
	return file, restarts
}

// tailOf returns the end of a file; "" if it is unreadable.
func tailOf(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() //nolint:errcheck // it was only read
	size, _ := f.Seek(0, io.SeekEnd)
	data, _ := io.ReadAll(io.NewSectionReader(f, max(size-maxLogTail, 0), maxLogTail))
	return string(data)
}

// A containerLog is the output of one run of a container.
type containerLog struct {
	output       string
	began, ended time.Time // of the first and the last line; zero if there is none
}

// parseContainerLog parses the log file of a container. It skips lines in an unknown format.
func parseContainerLog(text string) (run containerLog) {
	var output strings.Builder
	for line := range strings.Lines(text) {
		if at, written := parseContainerLine(line); !at.IsZero() {
			if run.began.IsZero() {
				run.began = at
			}
			run.ended = at
			output.WriteString(written)
		}
	}
	run.output = output.String()
	return run
}

// parseContainerLine returns when and what a container wrote; zero if the format is unknown. Docker writes
// JSON. Other runtimes write "TIME STREAM F TEXT", with P instead of F for a partial line.
func parseContainerLine(line string) (at time.Time, written string) {
	var docker struct {
		Log  string    `json:"log"` // includes the line break, unless the line is partial
		Time time.Time `json:"time"`
	}
	if json.Unmarshal([]byte(line), &docker) == nil {
		return docker.Time, docker.Log
	}
	fields := strings.SplitN(strings.TrimRight(line, "\r\n"), " ", 4)
	at, err := time.Parse(time.RFC3339Nano, fields[0])
	if err != nil || len(fields) < 4 {
		return time.Time{}, ""
	}
	tag, text := fields[2], fields[3]
	if tag == "P" {
		return at, text
	}
	return at, text + "\n"
}

// The lines after which etcd exits with 2 and with 1.
var (
	crashOutput = regexp.MustCompile(`(?m)^(panic: |fatal error: ` + // Go's runtime
		`|flag provided but not defined|flag needs an argument|bad flag syntax|invalid (boolean )?value )`) // Go's flag package

	fatalOutput = regexp.MustCompile(`(?m)^\{"level":"(fatal|panic)"` + // zap's JSON format
		`|^\S+\t(fatal|panic)\t` + // zap's console format
		`|^\S+ \S+ C \| ` + // the default logger of etcd 3.4
		`|^exec \S+: ` + // the container runtime cannot run the program
		`|("msg":"|\.go:\d+\t)failed to (verify flags|start)` + // a lower level in both formats of zap
		`|etcdmain: error verifying flags`) // a lower level in the default logger of etcd 3.4
)

// exit returns how the run ended; nil if its output shows no end.
func (c containerLog) exit() *cluster.ExitError {
	exit := &cluster.ExitError{Output: c.output, Ended: c.ended}
	switch {
	case crashOutput.MatchString(c.output):
		exit.Code = 2
	case fatalOutput.MatchString(c.output):
		exit.Code = 1
	default:
		return nil
	}
	return exit
}
