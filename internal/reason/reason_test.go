package reason_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestEveryReasonIsUniqueAndHasRetryAndHint(t *testing.T) {
	words, texts := map[reason.Word]bool{}, map[string]bool{}
	require.Greater(t, len(reason.All()), 25)
	for _, row := range reason.All() {
		assert.Regexp(t, `^[A-Z][A-Za-z]+$`, row.Word)
		assert.Contains(t, []reason.Retry{reason.Again, reason.Person, reason.Caller}, row.Retry, row.Word)
		assert.NotEmpty(t, row.Hint, row.Word)
		assert.False(t, words[row.Word], "two rows for %s", row.Word)
		assert.False(t, texts[row.Err.Error()], "%s has the same text as another reason", row.Word)
		words[row.Word], texts[row.Err.Error()] = true, true
		for _, other := range reason.All() {
			assert.Equal(t, row.Word == other.Word, errors.Is(row.Err, other.Err), "%s is %s", row.Word, other.Word)
		}
	}
}

func TestEachReasonIsFoundHoweverItIsWrapped(t *testing.T) {
	for _, row := range reason.All() {
		for how, err := range map[string]error{
			"bare":                row.Err,
			"with details":        reason.Wrapf(row.Err, "voter 2"),
			"wrapped":             fmt.Errorf("asked the leader: %w", reason.Wrap(row.Err, errors.New("EOF"))),
			"joined":              errors.Join(errors.New("EOF"), row.Err),
			"converted by Encode": reason.Encode(row.Err),
		} {
			assert.Equal(t, row.Word, reason.WordOf(err), "%s, %s", row.Word, how)
			assert.Equal(t, row.Hint, reason.Hint(err), "%s, %s", row.Word, how)
			assert.Equal(t, row.Retry, reason.WordOf(err).Retry(), "%s, %s", row.Word, how)
		}
	}
}

func TestWordOfPrefersOutermostReasonOverContextError(t *testing.T) {
	for name, tc := range map[string]struct {
		err  error
		want reason.Word
	}{
		"nil":                    {nil, ""},
		"error without a reason": {errors.New("EOF"), "Unknown"},
		"invalid argument":       {fmt.Errorf("x: %w", reason.Input("name", "", "must not be empty")), "BadInput"},
		"nested reasons":         {reason.Wrap(reason.ErrUnreachable, reason.ErrTLS), "Unreachable"},
		"a deadline":             {fmt.Errorf("list: %w", context.DeadlineExceeded), "DeadlineExceeded"},
		"deadline and reason":    {fmt.Errorf("%w, while waiting: %w", context.DeadlineExceeded, reason.ErrNoQuorum), "NoQuorum"},
		"context cancelled":      {context.Canceled, "Canceled"},
	} {
		t.Run(name, func(t *testing.T) { assert.Equal(t, tc.want, reason.WordOf(tc.err)) })
	}
	assert.Empty(t, reason.Hint(nil))
	assert.NotEmpty(t, reason.Hint(errors.New("EOF")), "every error must have a hint")
}

// A program that checks Retry before it checks the error must not loop.
func TestNilErrorHasEmptyRetryAndHint(t *testing.T) {
	assert.Empty(t, reason.WordOf(nil).Retry())
	assert.Empty(t, reason.WordOf(nil).Hint())
	assert.Equal(t, reason.Again, reason.WordOf(errors.New("EOF")).Retry())
}

func TestWithHintOverridesDefaultHint(t *testing.T) {
	err := fmt.Errorf("join: %w", reason.WithHint(reason.Wrapf(reason.ErrTLS, "x509"), "set ClientConfig.PeerTLS"))
	assert.Equal(t, "set ClientConfig.PeerTLS", reason.Hint(err))
	assert.ErrorIs(t, err, reason.ErrTLS)
	assert.Equal(t, "join: TLS refused: x509", err.Error())
}

func TestErrorKeepsReasonAndHintThroughJSON(t *testing.T) {
	err := reason.WithHint(reason.Wrapf(reason.ErrURLTaken, "http://u:secret@b:2380"), "choose another")
	raw, fault := json.Marshal(reason.Encode(err))
	require.NoError(t, fault)
	assert.JSONEq(t, `{"reason":"URLTaken","text":"peer URL taken: http://xxxxx@b:2380","hint":"choose another"}`, string(raw))
	back := new(reason.Encoded)
	require.NoError(t, json.Unmarshal(raw, back))
	assert.ErrorIs(t, back, reason.ErrURLTaken)
	assert.NotErrorIs(t, back, reason.ErrNoQuorum)
	assert.Equal(t, "choose another", reason.Hint(fmt.Errorf("kept: %w", back)))
	assert.Same(t, back, reason.Encode(back))
	assert.Nil(t, reason.Encode(nil))
	assert.NoError(t, reason.Encode(nil).Err())
}

func TestShownStripsGRPCAndHTTPBoilerplate(t *testing.T) {
	for text, want := range map[string]string{
		`http://a:2379: rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing: dial tcp a:2379: connect: connection refused"`: `http://a:2379: dial tcp a:2379: connect: connection refused`,
		`http://a:2380: Get "http://a:2380/raft/stream/message/8a7ec5": dial tcp a:2380: connect: connection refused`:                                                 `http://a:2380: dial tcp a:2380: connect: connection refused`,
		"etcdserver: unhealthy cluster": "etcdserver: unhealthy cluster",
	} {
		assert.Equal(t, want, reason.Shown(text))
	}
}
