// Package skipped tests replicas that fail to run a write from their master: what the engines do, and how Sentinel
// groups and clusters report, rank and repair them. Package synchronous covers that level.
package skipped
