// Package backup takes backups, proves and restores them, and imports data, by the verbs that an operator types, on fleets of real
// servers. Its tests have the build tag long; `make e2e-backup` runs them at their full size.
package backup
