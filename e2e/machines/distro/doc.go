// Package distro tests redfleet on hosts that have the distribution's own Redis and Valkey (hazard
// E2).
package distro
