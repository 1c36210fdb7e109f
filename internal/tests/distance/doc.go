// Package distance tests the library on an in-memory cluster with delayed links: the default of ReadWithin in
// each layout of sites, and the number of round trips of each call. It contains only tests.
//
// ETCDJOIN_QUARTER=all plays the table of layouts with one round-trip time and cluster size. ETCDJOIN_SCHEDULES=1 plays all.
package distance
