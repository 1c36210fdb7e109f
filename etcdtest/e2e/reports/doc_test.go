// Package reports_test runs the etcdjoin command on hosts with common faults of firewalls, names and addresses.
// The tests check the message, and then follow its advice. They need Linux, root, ip and nft.
package reports_test
