// Package stats tests the statistics in status, top, slowlog and clients on real servers.
package stats
