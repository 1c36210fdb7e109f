package unusual_test

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// bootScript gives a host its network, an empty /run, and an /etc that is kept in its directory. So the library sees
// neither the machine's fstab nor its systemd. The first line of the input reports that eth0 exists.
const bootScript = `read -r connected
	ip link set lo up
	ip link set eth0 up
	ip address add "$ADDRESS/32" dev eth0
	ip route add default via ` + routerAddress + ` dev eth0 onlink
	mount -t proc proc /proc
	mount -t tmpfs run /run
	mkdir -p "$DIR/etc" "$DIR/disk"
	mount --bind "$DIR/etc" /etc
	echo "hosts: files" >/etc/nsswitch.conf
	ln -sf ` + namesFile + ` /etc/hosts
	cd "$DIR"
`

// A machine runs the program of one host. Only its directory survives a power cut.
type machine struct {
	t *testing.T
	host
	hasNewSettings bool

	init      *exec.Cmd // process 1
	requests  io.Writer
	responses *json.Decoder
	log       *os.File // the program's events; it is read up to the end of the last call
}

// powerOn starts the host. connect must give the network namespace of that process an interface eth0.
func (m *machine) powerOn(r row, connect func(pid int)) {
	// The shell stays as process 1, because that process must reap orphans.
	m.init = isolated(m.t.Context(), bootScript+r.boot+"\n"+`"$@"; exit`, programBinary, r.name, fmt.Sprint(m.number), fmt.Sprint(m.boot))
	m.init.Env = append(append(m.init.Env, roleVariable+"=program"), m.variables()...)

	output, err := os.Create(fmt.Sprintf("%s/%s-%d.log", siteDir, m.name, m.boot))
	require.NoError(m.t, err)
	defer output.Close()
	m.init.Stderr = output
	m.log, err = os.Open(output.Name())
	require.NoError(m.t, err)
	m.requests, err = m.init.StdinPipe()
	require.NoError(m.t, err)
	responses, err := m.init.StdoutPipe()
	require.NoError(m.t, err)
	m.responses = json.NewDecoder(responses)

	require.NoError(m.t, m.init.Start())
	connect(m.init.Process.Pid)
	_, err = fmt.Fprintln(m.requests)
	require.NoError(m.t, err)
	if got := m.receive("power on"); got.Err != "" {
		m.t.Fatalf("%s%s has not booted: %s", failureMark, m.name, got.Err)
	}
}

// powerOff kills all processes of the host.
func (m *machine) powerOff() {
	_ = m.init.Process.Kill()
	_ = m.init.Wait() // reports that signal
	_ = m.log.Close()
}

func (m *machine) send(r request) response {
	_ = json.NewEncoder(m.requests).Encode(r) // receive reports a program that has ended
	return m.receive(string(r.Call))
}

// receive waits for the program's next response, and logs its events.
func (m *machine) receive(action string) (got response) {
	began := time.Now()
	hung := time.AfterFunc(callTimeout+time.Minute, func() { _ = m.init.Process.Kill() })
	err := m.responses.Decode(&got)
	if !hung.Stop() {
		got.Err = "the call has not returned within a minute after its deadline"
	} else if err != nil {
		got.Err = fmt.Sprintf("the program has crashed: %v", m.init.Wait())
	}
	if events, _ := io.ReadAll(m.log); len(events) > 0 {
		m.t.Logf("%s on %s took %.1f s:\n%s", action, m.name, time.Since(began).Seconds(), events)
	}
	return got
}

func (h host) etcdLog() string { return h.dir + "/etcd.log" }

func (h host) etcdLogTail() string {
	log, _ := os.ReadFile(h.etcdLog()) // etcd may never have started
	return "the end of etcd's log:\n" + string(log[max(0, len(log)-4000):])
}
