// Package stats tests the statistics in status, top and slowlog on real servers.
package stats
