// Package install types the installation of docs/getting-started, word for word,
// on fresh machines of each Debian that is supported.
package install
