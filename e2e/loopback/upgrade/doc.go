// Package upgrade tests that a fleet created by version 0.1.0 (commit 01d2c8b) can be upgraded node
// by node, keeping its data, records and files, without affecting clients or scripts. It runs both
// binaries on loopback.
package upgrade
