package manifest

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

// A searchPathFinding is a file in systemd's search path that can override a unit.
type searchPathFinding struct {
	kind findingKind
	err  error
}

type findingKind int

const (
	unitMasked      findingKind = iota
	dropInUncertain             // systemd may apply the drop-in later
	otherUnitFirst              // systemd runs another unit file instead
)

func searchPathFindings(u systemd.Unit) (all []searchPathFinding) {
	if u.Mask != "" {
		args := filepath.Base(u.Mask)
		if strings.HasPrefix(u.Mask, "run/") {
			args = "--runtime " + args
		}
		err := reason.Advise(fmt.Errorf("/%s masks the unit, so systemd cannot start etcd", u.Mask), "run systemctl unmask "+args)
		all = append(all, searchPathFinding{unitMasked, err})
	}
	for _, file := range u.Uncertain {
		err := reason.Advise(fmt.Errorf("/%s is not read, but systemd may apply it once the linked unit is enabled with its alias", file),
			fmt.Sprintf("move it to %s.d", u.Name()))
		all = append(all, searchPathFinding{dropInUncertain, err})
	}
	if u.Rival != "" {
		all = append(all, searchPathFinding{otherUnitFirst, otherUnitRuns(u.Rival, u.Entry)})
	}
	return all
}

func otherUnitRuns(runs, instead string) error {
	return reason.Advise(fmt.Errorf("systemd runs /%s instead of /%s", runs, instead),
		"use the first of these files, or remove it and run systemctl daemon-reload")
}
