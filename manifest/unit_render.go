package manifest

import (
	"cmp"
	"path"
	"strings"
)

const (
	defaultProgram         = "/usr/local/bin/etcd"
	defaultEnvironmentFile = "/etc/etcd/etcd.env"
)

// UnitFile returns the systemd unit that starts etcd with the [Environment] file from
// [Spec.Render]. The result depends only on Spec.Unit.
//
//   - Type=notify: etcd notifies systemd when it serves clients, which can take long for a
//     learner. So the start has no time limit; systemd's 90 s would stop a learner that
//     restores a large snapshot. Start the unit with systemctl start --no-block.
//   - Restart=on-failure: a removed member exits with status 0 and must stay down. Restarts
//     are unlimited, because a joiner may exit until its peers know about it.
func (s Spec) UnitFile() ([]byte, error) {
	var faults Faults
	u := s.Unit
	u.Program = cmp.Or(u.Program, defaultProgram)
	u.EnvironmentFile = cmp.Or(u.EnvironmentFile, defaultEnvironmentFile)
	checkUnitWord("Unit.Program", u.Program, true, &faults)
	checkUnitWord("Unit.EnvironmentFile", u.EnvironmentFile, true, &faults)
	checkUnitWord("Unit.User", u.User, false, &faults)
	checkUnitWord("Unit.Group", u.Group, false, &faults)
	if err := faults.err(); err != nil {
		return nil, err
	}
	return []byte(u.text()), nil
}

// unitSignature is a line of the units that all versions of this package have rendered.
const unitSignature = "# A joiner exits until its peers know of it: never give up."

func (u Unit) text() string {
	lines := []string{
		"[Unit]",
		"Description=etcd",
		"Documentation=https://etcd.io/docs/",
		"Wants=network-online.target",
		"After=network-online.target",
		unitSignature,
		"StartLimitIntervalSec=0",
		"",
		"[Service]",
		"Type=notify",
		"# etcd says that it serves only when it has caught up, which may take hours.",
		"TimeoutStartSec=infinity",
		"EnvironmentFile=" + u.EnvironmentFile,
		"ExecStart=" + u.Program,
	}
	if u.User != "" {
		lines = append(lines, "User="+u.User)
	}
	if u.Group != "" {
		lines = append(lines, "Group="+u.Group)
	}
	lines = append(lines,
		"# A removed member exits with 0 and must stay down.",
		"Restart=on-failure",
		"RestartSec=5s",
		"LimitNOFILE=65536",
		"",
		"[Install]",
		"WantedBy=multi-user.target",
		"")
	return strings.Join(lines, "\n")
}

// checkUnitWord allows only characters that systemd reads literally. This excludes spaces, quotes,
// % and $.
func checkUnitWord(field, word string, isPath bool, faults *Faults) {
	switch {
	case strings.Trim(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./:@+-") != "":
		faults.add(field, "must be letters, digits and _./:@+- only, which systemd reads literally, not %q", word)
	case isPath && (!path.IsAbs(word) || path.Clean(word) != word):
		faults.add(field, "must be an absolute path without . or .., not %q", word)
	}
}
