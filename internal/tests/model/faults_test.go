package model

import (
	"errors"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// faults lists the faults that can be injected into one call.
var faults = map[string]func(*process) clustertest.Fault{
	"error before": func(*process) clustertest.Fault { return clustertest.Fault{Before: errors.New("connection refused")} },
	"error after":  func(*process) clustertest.Fault { return clustertest.Fault{After: errors.New("connection reset")} },
	"hang before":  func(*process) clustertest.Fault { return clustertest.Fault{Hang: true} },
	"hang after":   func(*process) clustertest.Fault { return clustertest.Fault{HangAfter: true} },
	"slow":         func(*process) clustertest.Fault { return clustertest.Fault{Slow: 700 * time.Millisecond} },
	"stale":        func(*process) clustertest.Fault { return clustertest.Fault{Stale: true} },
	"twice":        func(*process) clustertest.Fault { return clustertest.Fault{Duplicate: true} },
	"late":         func(*process) clustertest.Fault { return clustertest.Fault{Late: 12 * time.Second} },
	"minutes late": func(*process) clustertest.Fault { return clustertest.Fault{Late: 150 * time.Second, Reconnect: true} },
	"late, on a lost connection": func(*process) clustertest.Fault {
		return clustertest.Fault{Late: 12 * time.Second, Reconnect: true}
	},
	"killed before": func(p *process) clustertest.Fault { return clustertest.Fault{OnCall: p.die, Hang: true} },
	"killed after":  func(p *process) clustertest.Fault { return clustertest.Fault{OnDone: p.die, HangAfter: true} },
	"impostor":      nil, // another member responds; see process.actualTarget
}

// maxDelay is the maximum delay of a call.
const maxDelay = 150 * time.Second

// hooks are the calls of Config hooks, as opposed to requests to the cluster.
var hooks = []clustertest.Op{clustertest.OpStart, clustertest.OpStop, clustertest.OpArchive, "inspect", "may-promote"}

// faultApplies reports whether a fault applies to op and differs there from the other faults. Faults that
// delay or repeat an effect are redundant for reads. The fault "impostor" (another member responds) applies
// only to reads from a specific member.
func faultApplies(op clustertest.Op, fault string) bool {
	switch op {
	case clustertest.OpListAt, clustertest.OpStatus, clustertest.OpRead, clustertest.OpPeerMembers, clustertest.OpMetrics:
		return fault == "impostor" || slices.Contains(readFaults, fault)
	case clustertest.OpEndpoints, clustertest.OpAsk, clustertest.OpList, clustertest.OpWho, clustertest.OpMayChange:
		return slices.Contains(readFaults, fault)
	case "inspect", "may-promote":
		return false
	case clustertest.OpStart, clustertest.OpStop, clustertest.OpArchive:
		return fault != "impostor" && fault != "stale" && fault != "minutes late" && fault != "late, on a lost connection"
	}
	return fault != "impostor" && fault != "stale"
}

var readFaults = []string{"error before", "hang before", "slow", "stale", "late", "killed before"}

// faultableOps are the calls into which random schedules inject faults.
var faultableOps = []clustertest.Op{
	clustertest.OpEndpoints, clustertest.OpAsk, clustertest.OpList, clustertest.OpListAt, clustertest.OpStatus, clustertest.OpRead,
	clustertest.OpWho, clustertest.OpPeerMembers, clustertest.OpMetrics, clustertest.OpMayChange, clustertest.OpBarrier, clustertest.OpAdd,
	clustertest.OpPromote, clustertest.OpRemove, clustertest.OpUpdate, clustertest.OpMoveLeader, clustertest.OpStart, clustertest.OpStop, clustertest.OpArchive,
	"lock", "unlock",
}
