package manifest

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Audit implements [hostfile.File]. It returns a warning if the files set force-new-cluster; otherwise nil.
// A running etcd shows no sign of that setting, and a seal does not protect against it.
func (h *hostFile) Audit() error {
	risk := func(subject string) error {
		return reason.Advise(errors.New(subject+" sets force-new-cluster, so the next start of etcd removes all other members "+
			"and can lose acknowledged writes"), "remove that setting now")
	}
	if unit, ok := h.unit(); ok && setsForceNewCluster(unit.load) {
		return risk("the service " + unit.unitFile + " or one of its files")
	}
	if setsForceNewCluster(h.currentSettings) {
		return risk(h.path)
	}
	return nil
}

// unit returns the service that starts etcd, with its drop-ins. ok is false if there is none.
func (h *hostFile) unit() (_ editedUnit, ok bool) {
	if rendered, isRendered := h.content.(renderedFile); isRendered {
		return editedUnit{rendered.unitFile}, rendered.unitFile != ""
	}
	unit, ok := h.content.(editedUnit)
	return unit, ok
}

func setsForceNewCluster(load func() (hostSettings, error)) bool {
	now, _ := load() // some errors come with the settings; Check and Start report them all
	return now.spec.Settings["force-new-cluster"] == "true"
}
