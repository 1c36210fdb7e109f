package kubeadm

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"time"
)

const etcdRelease = "3.7.5"

// A row is one line of the comparison between unchanged and patched kubeadm.
type row int

const (
	deadJoiner row = iota
	leaderReset
	healthCheck
	singleJoin
	concurrentJoins
)

var rowTitles = []string{
	deadJoiner:      "the second member dies after it has caught up",
	leaderReset:     "reset of the leader: longest time without a write",
	healthCheck:     "health check with one of three members down",
	singleJoin:      "one join",
	concurrentJoins: "two joins at once",
}

// variable names the environment variable for one cell. The environment survives execPatched.
func (r row) variable(unpatched bool) string {
	return fmt.Sprintf("%s_ROW_%d_%t", modeVariable, r, unpatched)
}

func (r row) record(text string)             { os.Setenv(r.variable(original), text) }
func (r row) recordDuration(d time.Duration) { r.record(fmt.Sprintf("%.2f s", d.Seconds())) }

// reportComparison prints the table, and with -update also writes it to README.md.
func reportComparison() error {
	version, err := runGo("list", "-m", "-f", "{{.Version}}", "k8s.io/kubernetes")
	if err != nil {
		return err
	}
	const missing = "not measured"
	table := fmt.Sprintf("| | kubeadm %s | with etcdjoin |\n|---|--:|--:|\n", version)
	for i, title := range rowTitles {
		cell := func(unpatched bool) string { return cmp.Or(os.Getenv(row(i).variable(unpatched)), missing) }
		table += fmt.Sprintf("| %s | %s | %s |\n", title, cell(true), cell(false))
	}
	table += "\n" + conditions() + "\n"
	fmt.Print("\n", table)
	switch {
	case !*update:
		return nil
	case strings.Contains(table, missing):
		return errors.New("-update needs all rows: run all tests with ETCDJOIN_TESTS=all")
	}
	return replaceComparison("README.md", table)
}

// conditions describes the run, with a warning if the machine was overloaded.
func conditions() string {
	text := fmt.Sprintf("One run on %s with etcd %s and default timeouts, on %d cores with the default GOMAXPROCS.",
		time.Now().Format("2 January 2006"), etcdRelease, runtime.NumCPU())
	raw, _ := os.ReadFile("/proc/loadavg")
	var oneMinute, fiveMinutes float64
	if _, err := fmt.Sscan(string(raw), &oneMinute, &fiveMinutes); err != nil {
		return text
	}
	load := max(oneMinute, fiveMinutes)
	text += fmt.Sprintf(" Load average: %.1f.", load)
	if load > float64(runtime.NumCPU()) {
		text += "\n**The machine was overloaded, so the times are only a rough guide.**"
	}
	return text
}

func replaceComparison(file, table string) error {
	const begin, end = "<!-- comparison: written by the command below -->", "<!-- end of comparison -->"
	raw, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(raw), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		return fmt.Errorf("%s must contain the lines %q and %q", file, begin, end)
	}
	return os.WriteFile(file, []byte(before+begin+"\n\n"+table+"\n"+end+after), 0o644)
}
