// Package alerts holds the shipped alert rules to a real Prometheus that watches a real fleet: no planned
// operation raises an alert, and each fault raises its own and no other. `make e2e-alerts` runs it.
package alerts
