// Package faults_test injects faults into real clusters: killed processes, lost responses, one-way
// links, broken voters and split clusters. It also combines them at random under client load
// and checks that the history is linearizable.
package faults_test
