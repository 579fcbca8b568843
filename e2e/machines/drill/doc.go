// Package drill tests that the isolation drill partitions a node and that the partition ends
// automatically. Its tests need real hosts (build tag e2e).
package drill
