package compat_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

var unfinishedReplacement = member.Intent{
	Do: member.DoRemove, At: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
	Name: startedMember.Name, PeerURLs: startedMember.PeerURLs, ClusterID: 0xc1, Removing: 3,
}

func TestReadyMadeConfigsFindDefaultStateOfEarlierLibraryVersion(t *testing.T) {
	saved := func() []byte {
		dir := t.TempDir()
		for _, config := range configsIn(dir, specIn(dir)) {
			require.NoError(t, config.State.Save(t.Context(), unfinishedReplacement))
		}
		return filesIn(t, dir)
	}
	forEachVersion(t, "default-state.txt", saved, func(t *testing.T, recorded []byte) {
		dir := hostWith(t, recorded)
		for name, config := range configsIn(dir, specIn(dir)) {
			loaded, err := config.State.Load(t.Context())
			require.NoError(t, err, name)
			assert.Equal(t, unfinishedReplacement, loaded, name)
			pending, err := config.State.(manifest.Pending).Pending(t.Context())
			require.NoError(t, err, name)
			assert.True(t, pending, name)
		}
	})
}

func TestDefaultStateCreatesDirectoryOfEnvironmentFileOnlyForRecord(t *testing.T) {
	dir := t.TempDir()
	spec := specIn(dir)
	spec.Unit.EnvironmentFile = filepath.Join(dir, "etc", "etcd", "etcd.env")
	state := configsIn(dir, spec)["unit"].State
	require.NoError(t, state.Save(t.Context(), member.Intent{}))
	assert.NoDirExists(t, filepath.Join(dir, "etc"))
	require.NoError(t, state.Save(t.Context(), unfinishedReplacement))
	assert.FileExists(t, filepath.Join(dir, "etc", "etcd", ".etcd.env.state"))
}

func TestReadyMadeConfigsFindGivenUpMemberOfEarlierLibraryVersion(t *testing.T) {
	const id = 0xfd422379fda50e48
	saved := func() []byte {
		dir := t.TempDir()
		for _, config := range configsIn(dir, specIn(dir)) {
			require.NoError(t, config.HostFile.GiveUp(id))
		}
		return filesIn(t, dir)
	}
	forEachVersion(t, "given-up.txt", saved, func(t *testing.T, recorded []byte) {
		dir := hostWith(t, recorded)
		for name, config := range configsIn(dir, specIn(dir)) {
			assert.Equal(t, cluster.ID(id), config.HostFile.GivenUp(), name)
		}
	})
}
