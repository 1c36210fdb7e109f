package hostfile_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

func TestMetricsIdentifyServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "# HELP etcd_server_id\netcd_server_id{server_id=\"a1\"} 1\nprocess_start_time_seconds 1.7e+09\n")
	}))
	defer server.Close()
	metrics := hostfile.ReadMetrics(t.Context(), server.URL)
	assert.Equal(t, "process_start_time_seconds 1.7e+09", metrics.Process())
	assert.True(t, metrics.AreOf(0xa1))
	assert.False(t, metrics.AreOfOther(0xa1))
	assert.True(t, metrics.AreOfOther(0xa), "an ID is no prefix")
}

func TestUnreadableMetricsNameNoMember(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	_, err := hostfile.Get(t.Context(), server.URL)
	require.ErrorContains(t, err, "404 Not Found")
	metrics := hostfile.ReadMetrics(t.Context(), server.URL)
	assert.False(t, metrics.AreOf(1))
	assert.False(t, metrics.AreOfOther(1))
	assert.Empty(t, metrics.Process())
}

func TestEndlessResponseIsCutOff(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 1<<20))
		}
	}))
	defer server.Close()
	body, err := hostfile.Get(t.Context(), server.URL)
	require.NoError(t, err)
	assert.Equal(t, 16<<20, len(body)) //nolint:testifylint // Len would print the body
}
