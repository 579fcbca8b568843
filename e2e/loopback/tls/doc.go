// Package tls tests groups with TLS, and migration from plaintext to TLS and back under continuous
// writes.
package tls
