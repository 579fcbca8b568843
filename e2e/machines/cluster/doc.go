// Package cluster tests the life cycle of a Redis Cluster on six nodes, and on three nodes with
// two instances each. The cluster is installed from the package and runs under systemd and the boot
// fence. The tests kill and partition masters and power off nodes.
package cluster
