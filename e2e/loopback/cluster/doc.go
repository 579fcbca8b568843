// Package cluster scales, rebalances, restarts and fails over a Redis Cluster through the CLI while
// an application reads and writes. Its tests have the build tag long. `make e2e-cluster` runs them
// at full size.
package cluster
