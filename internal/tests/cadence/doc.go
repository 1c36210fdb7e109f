// Package cadence checks that Steps end like the blocking call, however often they are called. It contains
// only tests. A cell of the matrix is one situation with one caller.
package cadence
