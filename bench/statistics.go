package main

import "slices"

// A sample holds one value per round.
type sample []float64

// median returns the middle value, or the mean of the two middle values.
func (s sample) median() float64 {
	sorted := slices.Sorted(slices.Values(s))
	return (sorted[(len(s)-1)/2] + sorted[len(s)/2]) / 2
}

func (s sample) most() float64 { return slices.Max(s) }

func (s sample) sum() (total float64) {
	for _, v := range s {
		total += v
	}
	return total
}
