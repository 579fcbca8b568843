package main

import (
	"slices"
	"time"
)

// median returns the middle value, the mean of the middle two, or 0 if values is empty.
func median[T time.Duration | float64](values []T) T {
	if len(values) == 0 {
		return 0
	}
	s := slices.Sorted(slices.Values(values))
	half := len(s) / 2
	if len(s)%2 == 1 {
		return s[half]
	}
	return (s[half-1] + s[half]) / 2
}

// mb converts bytes to decimal megabytes.
func mb(bytes int64) float64 { return float64(bytes) / 1e6 }
