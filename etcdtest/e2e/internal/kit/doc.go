// Package kit has the shared code of the end-to-end tests: joining real servers, checking the
// cluster, and selecting the etcd releases to test.
package kit
