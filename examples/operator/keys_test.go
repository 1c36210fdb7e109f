package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestStoredKeyKeepsItsIDsAndIsValidOnlyForItsPod(t *testing.T) {
	n := namesOf("db", 1)
	k := restartKey(n)
	k.ClusterID, k.MemberID = 1<<63+1, 7
	text, err := json.Marshal(k)
	require.NoError(t, err)
	data := map[string]string{"etcd-1.json": string(text), "etcd-2.json": string(text), "etcd-3.json": "{"}

	read, err := parseKey(data, n)
	require.NoError(t, err)
	assert.Equal(t, k, read)
	for _, ordinal := range []int{2, 3} {
		_, err = parseKey(data, namesOf("db", ordinal))
		assert.ErrorContains(t, err, "Next: delete that entry")
	}
}

func TestSidecarStartsWithAnyKeyAndIsReadyOnlyWithSealedKey(t *testing.T) {
	path, n := filepath.Join(t.TempDir(), "key"), namesOf("db", 0)
	passes := func(check func(key) bool) bool {
		response := httptest.NewRecorder()
		keyProbe(path, check)(response, nil)
		return response.Code == http.StatusOK
	}
	assert.False(t, passes(key.exists))

	joiner := restartKey(n)
	joiner.InitialCluster += ",other=https://other:2380"
	for k, sealed := range map[key]bool{founderKey(n, "token"): false, joiner: false, restartKey(n): true} {
		text, err := json.Marshal(k)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(path, text, 0o600))
		assert.True(t, passes(key.exists))
		assert.Equal(t, sealed, passes(key.sealed), "%+v", k)
	}
}
