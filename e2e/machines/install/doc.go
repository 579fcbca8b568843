// Package install runs the commands of docs/getting-started verbatim on fresh machines of each
// supported Debian release.
package install
