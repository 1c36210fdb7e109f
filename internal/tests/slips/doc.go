// Package slips calls each destructive operation with one slip, which is an operator's mistake in one
// argument, and checks what that costs the in-memory cluster. It contains only tests.
//
// ETCDJOIN_QUARTER=all tries clusters of three voters. ETCDJOIN_SCHEDULES selects all 18,000 cases, or with
// ETCDJOIN_QUARTER one quarter of them.
package slips
