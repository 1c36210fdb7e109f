package manifest

import (
	"cmp"
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Audit implements [hostfile.File]. It returns a warning if the files set force-new-cluster; otherwise nil.
// A running etcd shows no sign of that setting, and a seal does not protect against it.
func (h *hostFile) Audit() error {
	return cmp.Or(h.supervisor.audit(), checkNoNewCluster(h.path, h.currentSettings))
}

func checkNoNewCluster(subject string, load func() (hostSettings, error)) error {
	now, _ := load() // some errors come with the settings; Check and Start report them all
	if now.spec.Settings["force-new-cluster"] != "true" {
		return nil
	}
	return reason.Advise(errors.New(subject+" sets force-new-cluster, so the next start of etcd removes all other members "+
		"and can lose acknowledged writes"), "remove that setting now")
}
