package manifest

import (
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

func TestDropInForAliasOfLinkedUnitIsReported(t *testing.T) {
	const dropIn = "etc/systemd/system/b.service.d/a.conf"
	root := fstest.MapFS{
		fspath.InRoot(unitPath): {Data: []byte("/opt/etcd.service"), Mode: fs.ModeSymlink},
		"opt/etcd.service":      {Data: []byte("[Install]\nAlias=b.service")},
		dropIn:                  {},
	}
	linked := systemd.Find(root, fspath.InRoot(unitPath)).Enabled(root)
	assert.Contains(t, fmt.Sprint(searchPathMismatches(linked, true)), dropIn)
}

func TestReadUnitReportsMaskAndOtherUnitWithSameName(t *testing.T) {
	const packaged, draft, text = "/lib/systemd/system/etcd.service", "/opt/etcd.service", "[Service]\nExecStart=/etcd"
	root := hostFiles(map[string]string{packaged: text, draft: text, unitPath: ""})
	for named, want := range map[string]string{packaged: unitPath + " masks", draft: "systemd runs " + packaged} {
		r, err := ReadUnit(root, named)
		require.NoError(t, err)
		assert.Contains(t, fmt.Sprint(r.Unplaced), want)
	}
}

func TestReadUnitRefusesUnknownVariableOfSystemdOnlyInDecisiveSetting(t *testing.T) {
	_, err := readService(t, "ExecStart=/usr/bin/etcd --data-dir=/${INVOCATION_ID}", nil)
	require.ErrorContains(t, err, "only systemd can look up")

	r, err := readService(t, "ExecStart=/usr/bin/etcd --log-outputs=/${INVOCATION_ID}", map[string]string{"/etc/systemd/system.conf": "[Manager]\nDefaultEnvironment=ETCD_DATA_DIR=/all A=b"})
	require.NoError(t, err)
	assert.Equal(t, "/all", r.Spec.DataDir)
	assert.Equal(t, []string{"--log-outputs"}, mapped(r.Unplaced, func(u Unplaced) string { return u.What }))
}

const unitPath = "/etc/systemd/system/etcd.service"

// hostFiles returns an in-memory file system with the given files.
func hostFiles(files map[string]string) fs.FS {
	root := fstest.MapFS{}
	for name, content := range files {
		root[fspath.InRoot(name)] = &fstest.MapFile{Data: []byte(content)}
	}
	return root
}

func readService(t *testing.T, service string, more map[string]string) (Reading, error) {
	t.Helper()
	files := map[string]string{unitPath: "[Unit]\nDescription=etcd\n\n[Service]\n" + service}
	maps.Copy(files, more)
	return ReadUnit(hostFiles(files), unitPath)
}

func TestReadUnitRestoresRenderedSpec(t *testing.T) {
	spec := hookSpec(t)
	spec.Unit.User, spec.Unit.Group = "etcd", "etcd"
	spec, err := spec.For(startOf(twoMembers))
	require.NoError(t, err)
	service, err := spec.UnitFile()
	require.NoError(t, err)
	env, err := spec.Render(Environment)
	require.NoError(t, err)
	r, err := ReadUnit(hostFiles(map[string]string{unitPath: string(service), spec.Unit.EnvironmentFile: string(env)}), unitPath)
	require.NoError(t, err)
	assert.Empty(t, r.Unplaced)
	assert.Equal(t, Unit{Program: defaultProgram, EnvironmentFile: spec.Unit.EnvironmentFile, User: "etcd", Group: "etcd"}, r.Spec.Unit)
	r.Spec.Version = spec.Version
	want, err := spec.allSettings()
	require.NoError(t, err)
	got, err := r.Spec.allSettings()
	require.NoError(t, err)
	assert.Equal(t, want, got)
}

func TestReadUnitFindsSettingThatIsInEffect(t *testing.T) {
	for name, tc := range map[string]struct {
		service string
		more    map[string]string
		want    string // the expected member name
	}{
		"a flag":                                {"ExecStart=/usr/bin/etcd --name cp-1", nil, "cp-1"},
		"variable with several arguments":       {"Environment='OPTS=--data-dir=/d --name=cp-1'\nExecStart=/usr/bin/etcd $OPTS", nil, "cp-1"},
		"setting in Environment":                {"Environment=ETCD_NAME=cp-1 ETCD_DATA_DIR=/d\nExecStart=/usr/bin/etcd", nil, "cp-1"},
		"setting in EnvironmentFile":            {"EnvironmentFile=/e\nExecStart=/usr/bin/etcd", map[string]string{"/e": "ETCD_NAME='cp-1'\n"}, "cp-1"},
		"EnvironmentFile overrides Environment": {"EnvironmentFile=/e\nEnvironment=ETCD_NAME=no\nExecStart=/usr/bin/etcd", map[string]string{"/e": "ETCD_NAME=cp-1\n"}, "cp-1"},
		"later file overrides earlier file":     {"EnvironmentFile=/a\nEnvironmentFile=/b\nExecStart=/usr/bin/etcd", map[string]string{"/a": "ETCD_NAME=no", "/b": "ETCD_NAME=cp-1"}, "cp-1"},
		"flag uses variable from file":          {"EnvironmentFile=/e\nExecStart=/usr/bin/etcd --name=${N}", map[string]string{"/e": "N=cp-1\n"}, "cp-1"},
		"a config file":                         {"ExecStart=/usr/bin/etcd --config-file /c --name=no", map[string]string{"/c": "name: cp-1\n"}, "cp-1"},
		"a config file by variable":             {"Environment=ETCD_CONFIG_FILE=/c\nExecStart=/usr/bin/etcd", map[string]string{"/c": "name: cp-1\n"}, "cp-1"},
		"a drop-in": {"ExecStart=/usr/bin/etcd --name=no", map[string]string{
			unitPath + ".d/10-x.conf": "[Service]\nExecStart=\nExecStart=/usr/bin/etcd --name=cp-1\n"}, "cp-1"},
		"later drop-in overrides earlier one": {"Environment=ETCD_NAME=no\nExecStart=/usr/bin/etcd", map[string]string{
			unitPath + ".d/10.conf":                      "[Service]\nEnvironment=ETCD_NAME=no\n",
			"/run/systemd/system/etcd.service.d/20.conf": "[Service]\nEnvironment=ETCD_NAME=cp-1\n"}, "cp-1"},
		"a drop-in that hides another": {"Environment=ETCD_NAME=cp-1\nExecStart=/usr/bin/etcd", map[string]string{
			unitPath + ".d/10.conf":                          "",
			"/usr/lib/systemd/system/etcd.service.d/10.conf": "[Service]\nEnvironment=ETCD_NAME=no\n"}, "cp-1"},
		"drop-in resets Environment": {"Environment=ETCD_NAME=no\nEnvironment=A=b\nExecStart=/usr/bin/etcd --name=cp-1", map[string]string{
			unitPath + ".d/10.conf": "[Service]\nEnvironment=\n"}, "cp-1"},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := readService(t, tc.service, tc.more)
			require.NoError(t, err)
			assert.Equal(t, tc.want, r.Spec.Name)
			assert.Equal(t, "/usr/bin/etcd", r.Spec.Unit.Program)
		})
	}
}

func TestReadUnitRejectsInvalidOrUnresolvableUnit(t *testing.T) {
	for name, tc := range map[string]struct {
		service, wantText string
		more              map[string]string
	}{
		"missing ExecStart":             {"User=etcd", "one ExecStart, not 0", nil},
		"WorkingDirectory is home":      {"WorkingDirectory=~\nExecStart=/usr/bin/etcd", "WorkingDirectory=~", nil},
		"RootDirectory is set":          {"RootDirectory=/r\nExecStart=/usr/bin/etcd", "root directory", nil},
		"a missing backslash":           {"ExecStart=/usr/bin/etcd\n --name=a", "backslash", nil},
		"two backslashes":               {"ExecStart=/usr/bin/etcd \\\\\n --name=a", "exactly one backslash", nil},
		"two programs":                  {"ExecStart=/usr/bin/etcd\nExecStart=/usr/bin/etcd", "not 2", nil},
		"two commands":                  {"ExecStart=/usr/bin/etcd ; /usr/bin/etcd", "two commands", nil},
		"another program":               {"ExecStart=/usr/bin/etcdctl", "not etcd", nil},
		"unknown specifier in flag":     {"ExecStart=/usr/bin/etcd --name=%H", "%H", nil},
		"unknown specifier in variable": {"Environment=ETCD_NAME=%m\nExecStart=/usr/bin/etcd", "%m", nil},
		"an unclosed quote":             {`ExecStart=/usr/bin/etcd "--name=a`, "quote", nil},
		"a variable without a value":    {"Environment=ETCD_NAME\nExecStart=/usr/bin/etcd", "NAME=value", nil},
		"a file that is missing":        {"EnvironmentFile=/e\nExecStart=/usr/bin/etcd", "not exist", nil},
		"wildcard in EnvironmentFile":   {"EnvironmentFile=/e/*\nExecStart=/usr/bin/etcd", "look up", nil},
		"a setting twice":               {"Environment=ETCD_NAME=a\nExecStart=/usr/bin/etcd --name=b", "given twice", nil},
		"a word that is not a flag":     {"ExecStart=/usr/bin/etcd name", "name", nil},
		"invalid drop-in":               {"ExecStart=/usr/bin/etcd", "10.conf", map[string]string{unitPath + ".d/10.conf": "[Service\nx"}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := readService(t, tc.service, tc.more)
			require.ErrorContains(t, err, tc.wantText)
			assert.NotEmpty(t, sourceError(t, err).File)
		})
	}
	_, err := readService(t, "ExecStart=/bin/sh -c 'exec etcd'", nil)
	require.ErrorIs(t, err, ErrShell)
	_, err = ReadUnit(hostFiles(nil), unitPath)
	require.ErrorIs(t, err, fs.ErrNotExist)
	assert.ErrorContains(t, err, "open "+unitPath+":")
}

func TestReadUnitReportsUnknownVariablesButHidesTheirValues(t *testing.T) {
	r, err := readService(t, "Environment=GOMAXPROCS=4 ETCD_SECRET=hunter2\nExecStart=/usr/bin/etcd --name=a", nil)
	require.NoError(t, err)
	require.Len(t, r.Unplaced, 2)
	for _, u := range r.Unplaced {
		assert.NotContains(t, u.String(), "hunter2")
	}
}

func TestReadUnitResolvesDataDir(t *testing.T) {
	const start = "ExecStart=/usr/bin/etcd"
	dropIn := func(dir string) string { return "[Service]\nEnvironment=ETCD_DATA_DIR=" + dir }
	for name, tc := range map[string]struct {
		service, want string
		more          map[string]string
	}{
		"relative":                 {"WorkingDirectory=-/w\n" + start + " --data-dir=d", "/w/d", nil},
		"no working directory":     {start + " --data-dir=d", "/d", nil},
		"default":                  {"WorkingDirectory=%S/%p\n" + start + " --name=a", "/var/lib/etcd-main/a.etcd", nil},
		"relative config file":     {"WorkingDirectory=/w\nEnvironmentFile=/e\n" + start, "/w/d", map[string]string{"/e": "ETCD_CONFIG_FILE=c", "/w/c": "data-dir: d"}},
		"host name":                {"Environment=ETCD_NAME=%H\n" + start + " $DAEMON_ARGS", "/h.etcd", map[string]string{"/etc/hostname": "h\n"}},
		"overridden specifier":     {"Environment=ETCD_NAME=%H\nEnvironmentFile=-/%p\n" + start, "/a.etcd", map[string]string{"/etcd-main": "ETCD_NAME=a"}},
		"empty variable":           {"Environment=\"ETCD_PEER_CLIENT_CERT_AUTH=\"\n" + start, "/default.etcd", nil},
		"unset":                    {"UnsetEnvironment=ETCD_DATA_DIR ETCD_NAME=b\nEnvironment=ETCD_DATA_DIR=/no ETCD_NAME=a\n" + start, "/a.etcd", nil},
		"prefix drop-in":           {start, "/d", map[string]string{"/etc/systemd/system/etcd-.service.d/a.conf": dropIn("/d")}},
		"drop-in for all services": {start, "/d", map[string]string{"/etc/systemd/system/service.d/a.conf": dropIn("/d")}},
		"transient":                {start, "/d", map[string]string{"/run/systemd/transient/etcd-main.service.d/a.conf": dropIn("/d")}},
		"system.control has priority": {start, "/d", map[string]string{
			"/etc/systemd/system.control/etcd-main.service.d/a.conf": dropIn("/d"), "/lib/systemd/system/etcd-main.service.d/a.conf": dropIn("/no")}},
	} {
		t.Run(name, func(t *testing.T) {
			const unit = "/lib/systemd/system/etcd-main.service"
			files := map[string]string{unit: "[Service]\n" + tc.service}
			maps.Copy(files, tc.more)
			r, err := ReadUnit(hostFiles(files), unit)
			require.NoError(t, err)
			assert.Equal(t, tc.want, r.Spec.DataDir)
		})
	}
}

func TestReadUnitErrorNamesFileWithFaultyLine(t *testing.T) {
	const dropIn, start = unitPath + ".d/a.conf", "ExecStart=\nExecStart=/etcd "
	for _, tc := range []struct{ options, other, want string }{
		{"Environment=ETCD_QUOTA_BACKEND_BYTES=8G", "", dropIn + ":2: "},
		{"ExecStart=/etcd", "", dropIn + ":2: "},
		{"ExecStart=", "", dropIn + ":2: "},
		{"WorkingDirectory=~", "", dropIn + ":2: "},
		{"RootDirectory=/jail", "", dropIn + ":2: "},
		{"EnvironmentFile=/missing", "", dropIn + ":2: "},
		{"Environment=ETCD_CONFIG_FILE=/%b", "", dropIn + ":2: "},
		{start + "--quota-backend-bytes=8G", "", dropIn + ":3: "},
		{start + "word", "", dropIn + ":3: "},
		{start + "\\\n--name", "", dropIn + ":4: "},
		{start + "--version", "", dropIn + ":3: "},
		{start + "--config-file=/missing", "", dropIn + ":3: "},
		{start + "$MORE\nPassEnvironment=MORE", "", dropIn + ":3: "},
		{start + "--config-file=/c", "", "/c:2: "},
		{"", "\nETCD_QUOTA_BACKEND_BYTES=8G", "/other:2: "},
		{"", "ARGS=--snapshot-count=x", "/other:1: "},
		{"", "ARGS=--name='a", "/other:1: "},
		{start + "--experimental-initial-corrupt-check", "ETCD_FEATURE_GATES=InitialCorruptCheck=true", "/other:1: "},
		{start + "--name=a", "\n\nETCD_NAME=b", "/other:3: ETCD_NAME is given twice, first as --name in line 3 of " + dropIn},
	} {
		files := map[string]string{dropIn: "[Service]\n" + tc.options, "/other": tc.other, "/c": "\nname: []"}
		_, err := readService(t, "EnvironmentFile=/other\nExecStart=/etcd $ARGS", files)
		assert.ErrorContains(t, err, tc.want, tc)
	}
	const manager = "/etc/systemd/system.conf"
	_, err := readService(t, "ExecStart=/etcd", map[string]string{manager: "[Manager]\nDefaultEnvironment=ETCD_MAX_WALS=x"})
	assert.ErrorContains(t, err, manager+":2: ")
}

func TestReadUnitReadsScriptOnlyIfItOnlyStartsEtcd(t *testing.T) {
	for command, readable := range map[string]bool{
		`/bin/sh -c /usr/bin/etcd`:                                          true,
		`/bin/bash -c 'exec /usr/bin/etcd'`:                                 true,
		`/bin/sh -c "ETCD_NAME=b /usr/bin/etcd"`:                            false,
		`/bin/sh -c "exec /usr/bin/etcd --name=b"`:                          false,
		`/bin/sh -c "exec -c /usr/bin/etcd"`:                                false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd"`:                  true,
		`-/usr/bin/bash -c 'GOMAXPROCS=$(nproc) exec /usr/bin/etcd'`:        true,
		"/bin/sh -c \"GOMAXPROCS=$$(nproc) \\\r\n\t/usr/bin/etcd \"":        true,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=b"`:         false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd ${FLAGS}"`:         false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd" --name=b`:         false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) ETCD_NAME=b /usr/bin/etcd"`:      false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd\n/usr/bin/etcd"`:   false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /opt/*/etcd"`:                    false,
		`/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd.sh"`:               false,
		`/bin/bash -c "cd /srv; GOMAXPROCS=$(nproc) /usr/bin/etcd"`:         false,
		`/bin/bash -lc "GOMAXPROCS=$(nproc) /usr/bin/etcd"`:                 false,
		`@/bin/bash -bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd"`:           false,
		"/bin/bash -c 'GOMAXPROCS=$(nproc) /etcd'\nEnvironment=BASH_ENV=/a": false,
	} {
		r, err := readService(t, "Environment=ETCD_NAME=a\nExecStart="+command, nil)
		if !readable {
			assert.ErrorIs(t, err, ErrShell, command)
			continue
		}
		require.NoError(t, err, command)
		assert.Equal(t, Spec{Bare: true, Name: "a", DataDir: "/a.etcd", Unit: Unit{Program: "/usr/bin/etcd"}}, r.Spec, command)
		assert.Equal(t, strings.Contains(command, "GOMAXPROCS"), strings.Contains(fmt.Sprint(r.Unplaced), "GOMAXPROCS"), command)
	}
}

func TestReadUnitFollowsConfigFileInScriptOnlyIfItIsLiteral(t *testing.T) {
	files := map[string]string{"etc/etcd.yaml": "name: b\n", "etc/my etcd.yaml": "name: b\n"}
	for args, readable := range map[string]bool{
		`--config-file /etc/etcd.yaml`:           true,
		`--config-file=/etc/etcd.yaml`:           true,
		`-config-file  /etc/etcd.yaml `:          true,
		`-config-file=etc/etcd.yaml`:             true,
		`--config-file=\"/etc/etcd.yaml\"`:       true,
		`--config-file '/etc/my etcd.yaml'`:      true,
		"--config-file \\\r\n /etc/etcd.yaml":    true,
		`--config-file`:                          false,
		`--config-file=`:                         false,
		`--config-file ${FILE}`:                  false,
		`--config-file \"$FILE\"`:                false,
		`--config-file ~/etcd.yaml`:              false,
		`--config-file /etc/*.yaml`:              false,
		`--config-file /etc/%N.yaml`:             false,
		`--config-file /etc/etcd.yaml;true`:      false,
		`--config-file=/etc/etcd.yaml --version`: false,
	} {
		r, err := readService(t, "Environment=ETCD_NAME=a\n"+`ExecStart=/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd `+args+`"`, files)
		if !readable {
			assert.ErrorIs(t, err, ErrShell, args)
			continue
		}
		require.NoError(t, err, args)
		assert.Equal(t, "b", r.Spec.Name, args)
	}
}

func TestEditOfScriptWithConfigFileNamesThatFile(t *testing.T) {
	const unit = "[Service]\nExecStart=/bin/sh -c 'GOMAXPROCS=$(nproc) /usr/bin/etcd --config-file /etc/etcd.yaml'\n"
	_, err := Edit(SystemdUnit, "", []byte(unit), map[string]string{"name": "b"})
	assert.ErrorContains(t, err, "read /etc/etcd.yaml instead")
}

func TestEditAddsVariableInsteadOfFlagToUnitWithScript(t *testing.T) {
	const command = "ExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /usr/bin/etcd\"\r\n"
	out, err := Edit(SystemdUnit, "", []byte("[Service]\r\n"+command), map[string]string{"data-dir": "/a b%n$c"})
	require.NoError(t, err)
	assert.Equal(t, "[Service]\r\nEnvironment=\"ETCD_DATA_DIR=/a b%%n$c\"\r\n"+command, string(out))
}

func TestReadUnitReportsDirectoriesOfUserAsUnknown(t *testing.T) {
	for _, dir := range []string{
		"/home/a/.config/systemd/user", "/home/a/.config/systemd/user.control", "/home/a/.local/share/systemd/user",
		"/etc/systemd/user", "/usr/lib/systemd/user", "/run/user/1000/systemd/transient", "/run/user/1000/systemd/generator.late",
	} {
		unit := dir + "/etcd.service"
		readWith := func(flags string) (Reading, error) {
			return ReadUnit(hostFiles(map[string]string{unit: "[Service]\nExecStart=/etcd " + flags, "/c": "data-dir: d"}), unit)
		}
		for _, flags := range []string{
			"--data-dir=%S/d", "--data-dir=%C/d", "--data-dir=%E/d", "--data-dir=%L/d", "--data-dir=%t/d", "--data-dir=%h/d",
			"", "--data-dir=d", "--data-dir=/d --wal-dir=w", "--config-file=c", "--config-file=/c",
			"\nWorkingDirectory=%S", "--data-dir=/d\nEnvironmentFile=-%E/etcd",
		} {
			_, err := readWith(flags)
			assert.ErrorContains(t, err, "only systemd can look up", "%s: %s", dir, flags)
		}

		r, err := readWith("--data-dir=%N\nWorkingDirectory=/w")
		require.NoError(t, err, dir)
		assert.Equal(t, "/w/etcd", r.Spec.DataDir)

		r, err = readWith("--data-dir=/d --cert-file=a --client-crl-file=b")
		require.NoError(t, err, dir)
		assert.Empty(t, r.Spec.ClientTLS.CertFile)
		assert.Empty(t, r.Spec.Settings)
		assert.Len(t, r.Unplaced, 2)
	}
}

func TestDataDirOfUnitIsKnownIfOneDirectoryOfHostHasAllData(t *testing.T) {
	for _, tc := range []struct{ options, want string }{
		{"BindPaths=/disk:/var/lib/etcd", "/disk"},
		{"TemporaryFileSystem=/var", ""},
		{"DynamicUser=yes\nStateDirectory=etcd", "/var/lib/etcd"},
		{"BindPaths=/disk:/var/lib/etcd/backup", "/var/lib/etcd"},
		{"BindPaths=/disk:/var/lib/etcd/member/wal", ""},
		{"PrivateTmp=yes\nEnvironment=ETCD_WAL_DIR=/tmp/wal", ""},
		{"BindPaths=-/missing:/used\nExecStartPre=+/prepare\nEnvironment=D=/used", "/used"},
	} {
		root := hostFiles(map[string]string{
			unitPath:  "[Service]\nEnvironment=D=/var/lib/etcd\nExecStart=/etcd --data-dir=${D}\n" + tc.options,
			"/disk/a": "a", "/used/member/a": "a",
		})
		u, r, err := readUnit(root, systemd.Standalone(fspath.InRoot(unitPath)))
		require.NoError(t, err, tc.options)
		r.Spec.view = u.view
		assert.Equal(t, tc.want, hostSettings{spec: r.Spec}.dataDir().Dir, tc.options)
	}
}

func TestReadUnitFindsMountedConfigFileAndReportsHostPathOfData(t *testing.T) {
	const service = "BindPaths=/disk:/data\nExecStart=/etcd --config-file=/data/etcd.yml"
	r, err := readService(t, service, map[string]string{"/disk/etcd.yml": "data-dir: /data/etcd"})
	require.NoError(t, err)
	assert.Equal(t, "/data/etcd", r.Spec.DataDir)
	require.Len(t, r.Unplaced, 1)
	assert.Contains(t, r.Unplaced[0].Why, "/disk/etcd")
}
