package reason

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWrappedAdviceIsPrintedOnceAtEnd(t *testing.T) {
	first, second := Advise(errors.New("a is missing"), "create a"), Advise(errors.New("b is full"), "empty b")
	wrapped := fmt.Errorf("my hook: %w, at boot", first)
	assert.Equal(t, "my hook: a is missing, at boot", Problem(wrapped))
	assert.Equal(t, "create a", Hint(wrapped))
	require.EqualError(t, WithAdviceLast(wrapped), "my hook: a is missing, at boot. Next: create a")
	require.EqualError(t, Advise(wrapped, "reboot"), "my hook: a is missing, at boot. Next: reboot")

	both := WithAdviceLast(&HostError{Err: errors.Join(first, errors.Join(second, first))})
	assert.True(t, strings.HasSuffix(both.Error(), "a is missing. Next: create a; empty b"), both)
	assert.Equal(t, 1, strings.Count(both.Error(), "Next:"))
}

func TestErrorWithoutAdviceIsUnchanged(t *testing.T) {
	for _, err := range []error{nil, errors.New("Next: is a part of this name")} {
		assert.Equal(t, err, WithAdviceLast(err))
		assert.Equal(t, err, WithoutAdvice(err))
	}
}
