// Package member has the options, events and errors of membership changes in an etcd cluster,
// and the operations that remove a member.
//
// # Joining
//
// A [Joiner] makes the etcd server that will listen on a peer URL a voting member. Package
// learner has the recommended one. Start with [Config].
//
//	j, err := learner.NewJoiner(client, "cp-2", member.Config{Logger: slog.Default(), Start: start})
//	r, err := j.Join(ctx, "https://10.0.0.12:2380")
//
// Every operation reads the cluster, decides, makes one change, and reads again. So it can be
// repeated from any process after a crash or a lost response, and needs no stored state. A
// learner is promoted only if it has just served a linearizable read and the quorum would
// survive its failure; see [Config.AcceptNoMargin] for the exceptions.
//
// # Other operations
//
//   - [Engine.Plan] and [Engine.PlanReplace] report the next action and change nothing.
//   - [Engine.Add] is the first half of a join, for installers with two phases.
//   - [Engine.Abort] undoes a join.
//   - [Engine.Replace] replaces a member in a safe order.
//   - [Remove] and [Leave] remove a member, after moving the leadership away from it.
//   - [MoveLeader] transfers the leadership.
//   - [Engine.Step], [Engine.AbortStep] and [RemoveStep] are the forms for reconcile loops.
//
// # Errors and events
//
// A [*JoinError] names the failed step, whether the cluster was changed, and what to do next.
// Use [Retryable] to decide on a retry, and errors.Is with the variables here and in package
// cluster for the cause. Config.Logger and Config.Observe receive each [Event].
//
// All requests go through a [cluster.Client], and all waits work with testing/synctest.
package member
