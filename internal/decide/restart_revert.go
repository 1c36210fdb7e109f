package decide

import (
	"errors"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// OwnVoterServes reports whether this host's voter serves clients, which shows that its settings work.
func OwnVoterServes(c Case) bool {
	own, _ := c.Own()
	return own.Liveness == cluster.Alive && servesClients(c, own)
}

// SettingsMayHaveFailed reports whether the error of a Restart shows that the new server is down, and its settings can be
// the cause. unlaunched is true if the supervisor has launched no server. A server that is only slow, or that waits
// for other voters, says nothing about its settings.
func SettingsMayHaveFailed(err error, unlaunched bool) bool {
	otherCauses := []error{reason.ErrRemoved, reason.ErrGone, reason.ErrDataLost, reason.ErrDataDamaged}
	if slices.ContainsFunc(otherCauses, func(cause error) bool { return errors.Is(err, cause) }) {
		return false
	}
	if exit, exited := errors.AsType[*cluster.ExitError](err); exited {
		return !wasStopped(*exit) && !exit.Removed() && !exit.LostLog()
	}
	return unlaunched
}
