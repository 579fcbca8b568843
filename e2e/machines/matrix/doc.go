// Package matrix tests bring-up, failover and rejoin for each engine on each Debian release that
// has it. It is too slow for every change; run `make e2e-matrix`.
package matrix
