// Package progress tests loads, full syncs and saves that take long. The engine's per-key delays make a few keys as slow
// as gigabytes.
package progress
