// Package site tests site loss, promotion and failback through the CLI, on two fleets of real
// servers with separate Consuls, both in plaintext and with TLS and users. The tests have the build
// tag long; run `make e2e-site`.
package site
