// Package classify interprets etcd's errors. It is the only place that does.
package classify
