// Package alerts tests the shipped alert rules with a real Prometheus and fleet. Planned operations
// must raise no alert, and each fault only its own. Run it with `make e2e-alerts`.
package alerts
