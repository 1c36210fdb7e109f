package manifest

import (
	"context"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

type startHook = func(context.Context, member.StartSpec) error

// isUnwrapped reports whether a config still has the ready-made hooks, and those call no function of the program.
func (h *hostFile) isUnwrapped(hooks hostfile.Hooks) bool {
	start := h.supervisor.plainStart(h)
	has := func(dir hostfile.DataDir) bool { return hooks == hostfile.HooksOf(start, h.supervisor.stopHook(), dir) }
	return start != nil && (has(h.data) || has(unknownDataDir{}))
}

func (customSupervisor) plainStart(*hostFile) startHook { return nil }

func (embeddedSupervisor) plainStart(h *hostFile) startHook { return h.start }

func (c processSupervisor) plainStart(h *hostFile) startHook { return processStart{c, h}.unlessInUse }

func (k kubeletSupervisor) plainStart(h *hostFile) startHook {
	if k.run != nil {
		return nil
	}
	return h.start
}

func (s systemdSupervisor) plainStart(h *hostFile) startHook {
	if !s.runner.isDefault() {
		return nil
	}
	return h.start
}
