// Package cluster reads the state of an etcd cluster. [Look] queries the member list and the status
// of each member and returns them as one [Snapshot].
//
// A snapshot records which server sent each response, and when. A missing response does not prove
// that a member is down, and a single server's member list may be stale. The other packages of this
// module base all their decisions on these facts.
//
// [Client] is the interface to a cluster. [NewClient] creates one from a *clientv3.Client, which it
// leaves unchanged. [Foresee] computes a forecast: the effect of a membership change on the quorum.
// Package clustertest provides an in-memory cluster.
package cluster
