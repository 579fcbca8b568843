// Package tls tests groups with TLS, and their way from clear to TLS and back, under clients that write all the time.
package tls
