// Package boot tests reboots and power failures of one, two or all nodes, with and without Consul
// and the agents.
package boot
