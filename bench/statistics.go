package main

import "slices"

// A sample holds one value per round.
type sample []float64

// quantile returns the smallest value that is at least as large as the given share of the sample.
func (s sample) quantile(part float64) float64 {
	sorted := slices.Sorted(slices.Values(s))
	return sorted[min(int(part*float64(len(s))), len(s)-1)]
}

// median returns the middle value, or the mean of the two middle values.
func (s sample) median() float64 {
	sorted := slices.Sorted(slices.Values(s))
	return (sorted[(len(s)-1)/2] + sorted[len(s)/2]) / 2
}

func (s sample) p90() float64 { return s.quantile(0.9) }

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

func (s sample) least() float64 { return slices.Min(s) }
func (s sample) most() float64  { return slices.Max(s) }
