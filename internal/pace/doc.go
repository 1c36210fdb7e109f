// Package pace provides the pauses for retries and polling.
package pace
