// Package backup tests backup, verification, restore and import through the CLI against real
// servers. The tests need the build tag long; `make e2e-backup` runs them at full size.
package backup
