// Package membertest is the former name of package clustertest, an in-memory etcd cluster
// for unit tests.
//
// Deprecated: Use [github.com/etcdjoin/etcdjoin/cluster/clustertest].
package membertest

import "github.com/etcdjoin/etcdjoin/cluster/clustertest"

// These types are described in package clustertest.
type (
	Call    = clustertest.Call
	Cluster = clustertest.Cluster
	Fault   = clustertest.Fault
	Host    = clustertest.Host
	Op      = clustertest.Op
	Timing  = clustertest.Timing
)

// These constants are described in package clustertest.
const (
	ClusterID     = clustertest.ClusterID
	OpAdd         = clustertest.OpAdd
	OpArchive     = clustertest.OpArchive
	OpList        = clustertest.OpList
	OpListAt      = clustertest.OpListAt
	OpMayChange   = clustertest.OpMayChange
	OpMetrics     = clustertest.OpMetrics
	OpMoveLeader  = clustertest.OpMoveLeader
	OpPeerMembers = clustertest.OpPeerMembers
	OpPromote     = clustertest.OpPromote
	OpRead        = clustertest.OpRead
	OpRemove      = clustertest.OpRemove
	OpStart       = clustertest.OpStart
	OpStatus      = clustertest.OpStatus
	OpStop        = clustertest.OpStop
	OpUpdate      = clustertest.OpUpdate
)

// OpNudge is the former name of [clustertest.OpBarrier].
const OpNudge = clustertest.OpBarrier

// New returns a cluster with one running voter for each peer URL.
func New(peerURLs ...string) *Cluster { return clustertest.New(peerURLs...) }
