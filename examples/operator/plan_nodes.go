package main

import "fmt"

// reportSharedNode must be the last rule, because its remedy stops a voter, which is safe only in a healthy cluster.
// One or two voters lose their quorum with any node, so they get no warning.
func reportSharedNode(w *world) plan {
	voters := len(w.etcd.Voters())
	if voters < 3 {
		return plan{}
	}
	for _, s := range w.desired() {
		onNode := w.filter(func(other slot) bool { return other.entry.Voting() && other.pod.node == s.pod.node })
		if voters-len(onNode) >= w.etcd.Quorum() {
			continue
		}
		last := onNode[len(onNode)-1]
		return newPlan(changeMembers, "", reasonDone, "%s, but the node %s runs %d of %d voters, so its loss would cost the quorum. "+
			"Next: add or uncordon a node that can use the claim %s, then delete the pod %s; see \"Nodes\" in README.md",
			doneMessage, s.pod.node, len(onNode), voters, last.claimName(), last.name)
	}
	return plan{}
}

// stuckPodHint leaves the decision to the user, because etcd may still use its volume on an unreachable node.
func stuckPodHint(s slot) string {
	return fmt.Sprintf("Next: check the node %s, and the finalizers of the pod %s. If the node is lost, make sure that it is off, and delete the node", s.pod.node, s.name)
}
