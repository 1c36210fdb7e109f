// Package unusual_test runs the life of a cluster on hosts that are unusual but correct. Each call must succeed
// without a needless warning, so a new check or refusal of the library must pass this table.
//
// To add a kind of host, add a row to table_linux_test.go. A row only states how its hosts differ from ordinary ones.
// The calls are in life_linux_test.go.
//
// The test binary has three roles:
//
//   - The test starts one site for each row.
//   - A site is the router of five hosts, and directs their life cycle. It has no connection to the machine's network.
//   - A program runs on each host, in namespaces of its own, and calls the library when the site requests that.
//
// The table needs Linux, iproute2, util-linux, and either root or user namespaces. A row that needs more is skipped
// with the reason. To see the events of one row:
//
//	ETCDJOIN_TESTS=large go -C etcdtest/e2e test ./unusual -v -run /NAT
package unusual_test
