// Package reason defines the reasons for which an operation fails or waits, with their texts and
// hints.
package reason
