package manifest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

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
