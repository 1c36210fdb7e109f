package hosts_test

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const trialHelp = `Host N is called hostN and has the address ` + subnet + `N. Commands, one per line:
  new plain     boots a host with etcd, etcdctl, etcdutl and etcdjoin in PATH, and certificates beside ` + caFile + `
  new kubelet   the same, with a kubelet and an example pod in ` + stoppedPodFile + `
  new debian    boots a host with Debian's etcd package, and sets its URLs
  new etcd-boot boots a host with examples/systemd, its files in ` + exampleDir + `, and etcd ` + formerRelease + `; see also /opt/etcd-*
  N SCRIPT      runs a shell script on host N; the script stops at the first failing command, as with bash -e
  N copy FILE   copies a program from this machine to /usr/local/bin on host N; a relative path starts at the repository's top folder
  N off, N on   cuts or restores the power
The end of the input removes all hosts.`

// TestTrial is the entry point of "bash .ci/hosts trial".
func TestTrial(t *testing.T) {
	if !*trial {
		t.Skip("run bash .ci/hosts trial")
	}
	n := kubelet
	if onlyCgroupV2() {
		n = systemd
	}
	buildEtcdutl(t)
	onSite(t, n, func(s *site) {
		fmt.Println(trialHelp)
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); s.logf("done") {
			target, command, _ := strings.Cut(strings.TrimSpace(lines.Text()), " ")
			switch number, _ := strconv.Atoi(target); {
			case target == "new":
				s.addTrialHost(command)
			case number >= 1 && number <= len(s.hosts):
				s.hosts[number-1].runTrialCommand(command)
			default:
				fmt.Println(trialHelp)
			}
		}
	})
}

func (s *site) addTrialHost(kind string) {
	switch {
	case kind == "plain":
		h := s.bareHost()
		h.installCertificates()
		h.installEtcdutl()
	case kind == "etcd-boot":
		s.exampleHost()
	case kind == "debian":
		s.debianHost()
	case kind == "kubelet" && s.needs != kubelet:
		fmt.Println(needsCgroupV1)
	case kind == "kubelet":
		h := s.host()
		h.installEtcdutl()
		h.write(stoppedPodFile, h.expand(existingPod))
	default:
		fmt.Println("the kinds are plain, debian, etcd-boot and kubelet")
	}
}

func (h *host) runTrialCommand(command string) {
	switch verb, file, _ := strings.Cut(command, " "); {
	case h.init == nil && command == "on":
		h.powerOn()
	case h.init == nil:
		fmt.Println(h.name, "is off")
	case command == "off":
		h.powerCut()
	case verb == "copy":
		if err := h.copyProgram(strings.TrimSpace(file)); err != nil {
			fmt.Println("cannot copy the program:", err)
		}
	case command != "on":
		h.try(command)
	}
}

// copyProgram copies a file of this machine to /usr/local/bin on the host. It can replace a running program.
func (h *host) copyProgram(file string) error {
	if !filepath.IsAbs(file) {
		file = filepath.Join(repository, file)
	}
	program, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	name := strings.ReplaceAll(filepath.Base(file), "'", `'\''`)
	return h.execLogged("install /dev/stdin '/usr/local/bin/"+name+"'", string(program)).err
}

func TestTrialCopiesProgramAndStopsScriptAtFirstFailure(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.bareHost()
		program := filepath.Join(t.TempDir(), "my program")
		require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\necho hello\n"), 0o600))
		h.runTrialCommand("copy " + program)
		require.Equal(t, "hello", h.run("'my program'"))

		h.runTrialCommand("copy .ci/hosts")
		h.run("test -x /usr/local/bin/hosts")
		require.ErrorIs(t, h.copyProgram("missing"), os.ErrNotExist)

		h.runTrialCommand("touch /before; false; touch /after")
		h.run("test -e /before; test ! -e /after")
	})
}
