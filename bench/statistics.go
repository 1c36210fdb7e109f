package main

import "slices"

// A sample holds one value per round.
type sample []float64

// median returns the middle value, or the mean of the two middle values.
func (s sample) median() float64 {
	sorted := slices.Sorted(slices.Values(s))
	return (sorted[(len(s)-1)/2] + sorted[len(s)/2]) / 2
}

// against returns the ratios per round, so that both values had a similar machine load.
func (s sample) against(other sample) sample {
	var ratios sample
	for i := range min(len(s), len(other)) {
		if other[i] != 0 {
			ratios = append(ratios, s[i]/other[i])
		}
	}
	return ratios
}

func (s sample) most() float64 { return slices.Max(s) }
