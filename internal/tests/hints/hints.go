// Package hints checks the advice of an error, for the model and the scenarios.
package hints

import (
	"errors"
	"fmt"
	"strings"

	"github.com/etcdjoin/etcdjoin/member"
)

// Check returns an error unless the text of a JoinError has exactly one advice, which is its Hint and ends the text.
// Any other error may lack an advice.
func Check(err error) error {
	if err == nil {
		return nil
	}
	count := strings.Count(err.Error(), "Next:")
	switch join, isJoinError := errors.AsType[*member.JoinError](err); {
	case count > 1:
		return fmt.Errorf("the error has %d hints: %w", count, err)
	case isJoinError && (join.Hint == "" || !strings.HasSuffix(join.Error(), ". Next: "+join.Hint)):
		return fmt.Errorf("the error does not end with its Hint %q: %w", join.Hint, err)
	}
	return nil
}
