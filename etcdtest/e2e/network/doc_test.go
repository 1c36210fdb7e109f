// Package network_test runs on hosts with their own networks. Most tests run the etcdjoin command with common faults
// of firewalls, names and addresses: they check the message, and then follow its advice. The files deployments_* run
// a cluster's life with the settings of real deployments. The files changes_* follow the procedures of
// docs/procedures/changes.md while an application writes. All need Linux, root, ip and nft.
package network_test
