// Package cluster scales, rebalances, restarts and fails over one Redis Cluster by the verbs that an operator types, while an
// application writes and reads. Its tests have the build tag long; `make e2e-cluster` runs them at their full size.
package cluster
