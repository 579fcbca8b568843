// Package roles tests every role against every command through the CLI, API and web UI, with real
// servers and a default-deny Consul. Run it with `make e2e-roles` (build tag long).
package roles
