// Package evidence tests evidence-based failover by repeatedly killing the master under systemd.
// The local agent requests a failover while the old master restarts after various delays, or the
// claim is unavailable. Package history checks what clients observed.
package evidence
