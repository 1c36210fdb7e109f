package manifest

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestReadNamesCauseForUnusualYAML(t *testing.T) {
	for name, tc := range map[string]struct{ in, want string }{
		"list in a list":               {"cipher-suites: [[a]]", "a string in each entry, not a list"},
		"mapping in a list":            {"log-outputs:\n- file: a", "a string in each entry, not a mapping"},
		"no-break space in every line": {"logger:\u00a0zap\nname:\u00a0a\n", "U+00A0"},
	} {
		_, err := Read(ConfigFile, "", []byte(tc.in))
		assert.ErrorContains(t, err, tc.want, name)
	}
}

func TestReadReportsKeyIndentedWithNoBreakSpace(t *testing.T) {
	got, err := Read(ConfigFile, "", []byte("client-transport-security:\n\u00a0\u00a0cert-file: /c\n"))
	require.NoError(t, err)
	require.Len(t, got.Unplaced, 1)
	assert.Contains(t, got.Unplaced[0].Why, "no-break space")
}

func TestFaultyFormerKeyIsErrorOnlyForReleaseThatReadsIt(t *testing.T) {
	const rest = "name: a\nlog-outputs: [stderr]\n"
	for _, tc := range []struct{ line, reads, ignores string }{
		{"log-output: default", "3.4.45", "3.5.0"},
		{"Debug: 'false'", "3.4.45", "3.5.0"},
		{"log-package-levels: {etcdmain: INFO}", "3.4.45", "3.5.0"},
		{"proxy: off", "3.5.35", "3.6.0"},
		{"proxy-failure-wait: -1", "3.5.35", "3.6.0"},
		{"discovery-fallback: none", "3.5.35", "3.6.0"},
		{"experimental-corrupt-check-time: 5m", "3.6.16", "3.7.3"},
	} {
		t.Run(tc.line, func(t *testing.T) {
			in := []byte(rest + tc.line + "\n")
			r, err := Read(ConfigFile, "", in)
			require.NoError(t, err)
			assert.Equal(t, map[string]string{"log-outputs": "stderr"}, r.Spec.Settings)
			require.Len(t, r.Unplaced, 1)
			assert.Contains(t, r.Unplaced[0].Why, "later releases ignore it")

			out, err := Edit(ConfigFile, "", in, Identity(startCP2))
			require.NoError(t, err)
			assert.Contains(t, string(out), tc.line)

			out, changes, err := Migrate(ConfigFile, "", in, Migration{To: version.MustParse(tc.ignores)})
			require.NoError(t, err)
			assert.Equal(t, rest, string(out))
			require.Len(t, changes, 1)
			assert.Equal(t, Dropped, changes[0].Kind)

			_, _, err = Migrate(ConfigFile, "", in, Migration{To: version.MustParse(tc.reads)})
			assert.Equal(t, 3, sourceError(t, err).Line)
		})
	}
}

func TestMigrateKeepsNotationOfValueIfItRenamesKey(t *testing.T) {
	const in = "experimental-compact-hash-check-time: &t 60_000_000_000\nexperimental-corrupt-check-time: *t\nexperimental-memory-mlock: yes\n"
	out, _, err := Migrate(ConfigFile, "", []byte(in), Migration{To: version.MustParse("3.7.3")})
	require.NoError(t, err)
	assert.Equal(t, strings.ReplaceAll(in, "experimental-", ""), string(out))
}

func TestLinesThatSystemdIgnoresAreNotReadAndSurviveEdit(t *testing.T) {
	for _, ignored := range []string{
		"[Member]", " [Two words]\r", "[Service]", "name: x", "ETCD_DATA_DIR", "it's text", `continued \`, "=====", `="`, "é",
		"ETCD-DATA-DIR=/no\nETCD-DATA-DIR=/no", "1A=b", "set ETCD_DATA_DIR=/no", "a.b='\nETCD_DATA_DIR=/no\n'", "a.b=\\\nETCD_DATA_DIR=/no",
	} {
		in := []byte(ignored + "\nETCD_NAME=a\n" + ignored)
		r, err := Read(Environment, "", in)
		require.NoError(t, err, ignored)
		assert.Equal(t, Spec{Bare: true, Name: "a"}, r.Spec, ignored)
		out, err := Edit(Environment, "", in, map[string]string{"name": "b"})
		require.NoError(t, err, ignored)
		assert.Equal(t, ignored+"\nETCD_NAME=b\n"+ignored, string(out))
	}
}

func TestEditKeepsLineBreaks(t *testing.T) {
	set := map[string]string{"name": "b", "initial-cluster-state": existing}
	for form, files := range map[Form][2]string{
		ConfigFile:  {"data-dir: /x\r\nname: a # mine\r\nwal-dir: /w\r\n", "data-dir: /x\r\ninitial-cluster-state: existing\r\nname: b # mine\r\nwal-dir: /w\r\n"},
		Environment: {"ETCD_DATA_DIR=/x\r\n# c\r\nETCD_NAME=a\r\n", "ETCD_DATA_DIR=/x\r\nETCD_INITIAL_CLUSTER_STATE=existing\r\n# c\r\nETCD_NAME=b\r\n"},
	} {
		out, err := Edit(form, "", []byte(files[0]), set)
		require.NoError(t, err)
		assert.Equal(t, files[1], string(out))
	}
	out, err := Edit(Environment, "", []byte("ETCD_NAME=a"), set)
	require.NoError(t, err)
	assert.Equal(t, "ETCD_NAME=b\nETCD_INITIAL_CLUSTER_STATE=existing", string(out))
	out, err = Edit(Environment, "", nil, set)
	require.NoError(t, err)
	assert.Equal(t, "ETCD_INITIAL_CLUSTER_STATE=existing\nETCD_NAME=b\n", string(out))
	out, err = Edit(ConfigFile, "", []byte(`{"name": "a"}`), set)
	require.NoError(t, err)
	assert.Equal(t, `{"name": "b", "initial-cluster-state": "existing"}`, string(out))
}

// readServerSettings reads a list extracted from the sources of one etcd version. Its lines are "flag
// NAME", "key PATH" (config file) and "gate NAME".
func readServerSettings(t *testing.T, file string) map[string]bool {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	defer func() { _ = f.Close() }()
	lines := map[string]bool{}
	for s := bufio.NewScanner(f); s.Scan(); {
		lines[s.Text()] = true
	}
	return lines
}

// keysWithoutFlag lists config file keys that have no matching flag.
var keysWithoutFlag = map[string]string{
	"key client-transport-security.allowed-cn":                   "only peers are checked by name: no flag",
	"key client-transport-security.skip-client-san-verification": "no flag for the client port",
}

func TestSettingsTableMatchesEtcdSources(t *testing.T) {
	files, err := filepath.Glob("testdata/servers/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), ".txt")
		t.Run(name, func(t *testing.T) {
			server, v := readServerSettings(t, file), version.MustParse(name)
			inTable := map[string]bool{}
			for _, s := range setting.Table {
				if s.In.Has(v) {
					inTable["flag "+s.Flag] = true
				}
				if s.In.Has(v) && s.Gate != "" {
					inTable["gate "+s.Gate] = true
				}
				if s.Key != "" && s.In.Has(v) && s.KeyIn.Has(v) {
					inTable["key "+s.Key] = true
				}
			}
			for line := range server {
				singleName := name == "3.5.14" && strings.Contains(line, ".allowed-") // 3.5.14 has these keys but refuses lists
				if _, known := keysWithoutFlag[line]; !known && !singleName {
					assert.True(t, inTable[line], "etcd %s has %q, which is missing from the table", name, line)
				}
			}
			for line := range inTable {
				assert.True(t, server[line], "etcd %s lacks %q, which the table lists", name, line)
			}
		})
	}
}

func TestSettingIsRejectedBeforePatchReleaseThatAddedIt(t *testing.T) {
	for _, tc := range []struct{ name, value, before, first string }{
		{"v2-deprecation", "write-only-skip-check", "3.5.31", "3.5.32"},
		{"v2-deprecation", "write-only-skip-check", "3.6.12", "3.6.13"},
		{"peer-cert-allowed-cn", "a,b", "3.5.14", "3.5.15"},
		{"client-cert-allowed-hostname", "a,b", "3.5.14", "3.5.15"},
		{"next-cluster-version-compatible", "true", "3.4.30", "3.4.31"},
	} {
		s := Spec{Version: version.MustParse(tc.before), Bare: true, Settings: map[string]string{tc.name: tc.value}}
		assert.ErrorIs(t, s.Validate(), ErrUnsupported, tc)
		s.Version = version.MustParse(tc.first)
		_, err := s.Render(ConfigFile)
		assert.NoError(t, err, tc)
	}
}

func TestWrongNameOfSettingGetsItsCause(t *testing.T) {
	for name, want := range map[string]string{
		"snapshot_count":      "such as snapshot-count",
		"ETCD_SNAPSHOT_COUNT": "such as snapshot-count",
		"InitialCorruptCheck": "is a gate's name",
		"vendor-option":       "put it into Unknown",
	} {
		assert.ErrorContains(t, Spec{Version: version.MustParse("3.6.5"), Settings: map[string]string{name: "1"}}.Validate(), want)
	}
}

func TestReadAcceptsRepeatedCipherSuite(t *testing.T) {
	const first, second = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
	reading, err := Read(Environment, "", []byte("ETCD_CIPHER_SUITES="+first+","+second+","+first))
	require.NoError(t, err)
	assert.Equal(t, first+","+second, reading.Spec.Settings["cipher-suites"])
}

// An installer lists the loopback address and the host's address, which are equal on a test machine.
func TestRepeatedClientURLCountsOnce(t *testing.T) {
	const url = "http://127.0.0.1:2379"
	settingsWith := func(urls ...string) map[string]string {
		spec := minimal("3.7.5")
		spec.ListenClientURLs, spec.AdvertiseClientURLs = urls, urls
		spec, err := spec.For(startPlain)
		require.NoError(t, err)
		return settingsMap(t, spec)
	}
	assert.Equal(t, settingsWith(url), settingsWith(url, url))

	reading, err := Read(ConfigFile, "etcd.yaml", []byte("listen-client-urls: "+url+","+url))
	require.NoError(t, err)
	assert.Equal(t, []string{url}, reading.Spec.ListenClientURLs)
	_, err = Read(ConfigFile, "etcd.yaml", []byte("listen-peer-urls: "+url+","+url))
	assert.ErrorContains(t, err, "twice")
}
