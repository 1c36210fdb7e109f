// Package cluster connects to an etcd cluster and reads its state.
//
//	client := cluster.NewClient(etcd, cluster.ClientConfig{}) // etcd is your *clientv3.Client
//	defer client.Close()
//	s, err := cluster.Look(ctx, client)
//
// # Start here
//
// Most programs need only these names:
//
//   - [NewClient] returns the [Client] that all operations take. It leaves your etcd client unchanged.
//   - [ClientConfig] holds the settings for TLS and tunnels.
//   - [Look] reads the member list and each member's status once. [AwaitHealth] waits for a quorum.
//   - [Snapshot] is their result. It finds a [Member] by its [ID], name or URLs, and reports the
//     tolerated failures (Margin) and its faults (Problems).
//   - [Foresee] computes a forecast: the effect of a membership change on the quorum.
//   - [ExitError] lets a hook report how etcd ended.
//
// A snapshot records which server sent each response, and when. A missing response does not prove
// that a member is down, and a single server's member list may be stale. The other packages of this
// module base all their decisions on these facts.
//
// # Other names
//
// [Looker] and [Silence] serve the engine in package member. Most remaining types are details of
// events and errors, or arguments and results of the methods of Client. Package clustertest
// implements Client as an in-memory cluster.
package cluster
