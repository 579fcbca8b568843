// Package preflight tests `redfleet preflight` and the agent's preflight checks on machines.
package preflight
