package oracle

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// beside adds to a reason who answers in the place of a member: without that, "one of
// three answers" sends a person to the wrong host. What stands in the place of a voter,
// [Silent] has said already.
func beside(c Case, err error) error {
	for _, m := range c.Snapshot.Strangers() {
		if m.Learner {
			err = fmt.Errorf("%w; %w", err, m.Err)
		} else {
			err = reason.Within(m.Err, err)
		}
	}
	return err
}
