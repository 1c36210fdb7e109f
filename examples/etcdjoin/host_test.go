//go:build unix

package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
)

func TestManifestIsActivatedByJoinAndHiddenByAbort(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "etcd.yaml")
	writeFile(t, dir, ".etcd.yaml.stopped", `# a comment
apiVersion: v1
kind: Pod
metadata: {name: etcd}
spec:
  volumes: [{name: data, hostPath: {path: `+dir+`}}]
  containers:
  - name: etcd
    image: etcd
    volumeMounts: [{name: data, mountPath: `+dir+`}]
    command:
    - etcd
    - --data-dir=`+dir+"/data\n")
	withCluster(t, func(t *testing.T, f *fixture) {
		args := " m4 " + newURL + " --manifest " + path
		f.expect(0, "plan"+args)
		assert.NoFileExists(t, path)
		f.expect(75, "join --timeout 10s"+args)
		assert.Regexp(t, "(?s)# a comment.*--initial-cluster-state=existing", readFile(t, path))
		f.expect(0, "abort"+args)
		assert.NoFileExists(t, path)
		f.startWhenAdded()
		f.expect(exitcode.Operator, "join"+args) // the in-memory server writes no data, so its promotion is refused
		assert.Contains(t, f.stderr.String(), "Next: check that etcd uses that data directory")
		assert.FileExists(t, path)
	})
}

// fakeSystemd installs a unit and a systemctl that records its arguments in dir/calls.
func fakeSystemd(t *testing.T, etcdFlags string) (dir string) {
	dir = t.TempDir()
	env := writeFile(t, dir, "etcd.env", "ETCD_DATA_DIR="+dir+"/data\n")
	unit := writeFile(t, dir, "sample.service", "[Service]\nEnvironmentFile="+env+"\nExecStart=/bin/etcd "+etcdFlags+"\n")
	writeFile(t, dir, "systemctl", "#!/bin/sh\necho \"$*\" >>'"+dir+"/calls'\necho '"+unit+"'\n")
	t.Setenv("PATH", dir)
	return dir
}

func TestUnitIsStartedByJoinAndStoppedByAbort(t *testing.T) {
	dir := fakeSystemd(t, "")
	withCluster(t, func(t *testing.T, f *fixture) {
		f.expect(75, "join --timeout 10s --unit sample m4 "+newURL)
		assert.Regexp(t, "ETCD_INITIAL_CLUSTER=.*m4="+newURL, readFile(t, dir+"/etcd.env"))
		f.expect(0, "abort --unit sample m4 "+newURL)
		assert.Regexp(t, "(?s)restart --no-block sample.*disable --now sample", readFile(t, dir+"/calls"))
	})
}

// A mistyped path looks like lost data.
func TestErrorForLostDataNamesDataDirectory(t *testing.T) {
	dir := fakeSystemd(t, "")
	for subcommand, next := range map[string]string{"restart": "", "join": "--rejoin-if-wiped"} {
		withCluster(t, func(t *testing.T, f *fixture) {
			f.expect(exitcode.Operator, subcommand+" --unit sample m2 http://10.0.0.2:2380")
			assert.Regexp(t, "data lost.*its data directory "+dir+"/data is empty.*Next: .*"+next, f.stderr.String())
		})
	}
}

func TestRejoinIfWipedReplacesWipedMemberAndKeepsRemovedHostOut(t *testing.T) {
	dir := fakeSystemd(t, "")
	const join = "join --timeout 1m --rejoin-if-wiped --unit sample m2 http://10.0.0.2:2380"
	withCluster(t, func(t *testing.T, f *fixture) {
		f.Wipe(2)
		f.expect(exitcode.Retry, join) // no server starts
		_, listed := f.Member(2)
		assert.False(t, listed)

		sealed := "ETCD_INITIAL_CLUSTER=m2=http://10.0.0.2:2380"
		env := regexp.MustCompile("(?m)^ETCD_INITIAL_CLUSTER=.*").ReplaceAllString(readFile(t, dir+"/etcd.env"), sealed)
		writeFile(t, dir, "etcd.env", env)
		f.Removed(4)
		f.expect(exitcode.Operator, join)
		assert.Regexp(t, "stays out.*run etcdjoin join once with --rejoin; if the cluster was founded again, delete each line with .*etcd.env, and run the command again\n", f.stderr.String())
	})
}

func TestJoinChangesInitialClusterStateInExecStart(t *testing.T) {
	dir := fakeSystemd(t, "--initial-cluster-state=new")
	withCluster(t, func(t *testing.T, f *fixture) {
		f.startWhenAdded()
		f.expect(exitcode.Operator, "join --unit sample m4 "+newURL) // the in-memory server writes no data, so its promotion is refused
		assert.Contains(t, readFile(t, dir+"/sample.service"), "--initial-cluster-state=existing")
		assert.Contains(t, readFile(t, dir+"/etcd.env"), "ETCD_INITIAL_CLUSTER=m4="+newURL+"\n")
	})
}
