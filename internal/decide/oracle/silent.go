package oracle

import (
	"errors"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// noQuorum is the error that too few voters are in contact with a leader, with what cannot
// be for that, and who is missing.
func noQuorum(c Case, what string) error {
	silent := Silent(c)
	err := beside(c, reason.Of(reason.ErrNoQuorum, "%s%s", what, silent))
	if silent == "" { // nobody is to be brought back
		return reason.Advise(err, "every voter answers, and none leads: look at the network between their peer ports, and at their logs and disks")
	}
	return err
}

// Silent names the voters that the quorum cannot count on, each with its address and
// what came of asking it; empty where there are none.
func Silent(c Case) string {
	var who []string
	for _, m := range c.Snapshot.Voters() {
		switch {
		case c.Snapshot.InContact(m), c.Snapshot.NoQuorum && m.Liveness == cluster.Alive:
		case m.Ghost:
			who = append(who, m.Member.String()+" is a ghost")
		case m.Liveness == cluster.Alive:
			who = append(who, m.Member.String()+" answers, and is cut off from its peers")
		case !m.Started() && len(m.ClientURLs) == 0:
			who = append(who, m.Member.String()+" has not published itself")
		case errors.As(m.Err, new(*cluster.Unready)):
			who = append(who, m.Member.String()+" runs, and is in no contact with a leader: "+m.Err.Error())
		case m.Err != nil:
			who = append(who, m.Member.String()+" does not answer: "+m.Err.Error())
		case len(m.ClientURLs) == 0:
			who = append(who, m.Member.String()+" has no client URL")
		default:
			who = append(who, m.Member.String()+" does not answer at "+strings.Join(m.ClientURLs, ","))
		}
	}
	if len(who) == 0 {
		return ""
	}
	return "; " + strings.Join(who, "; ")
}
