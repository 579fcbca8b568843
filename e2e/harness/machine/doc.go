// Package machine runs test nodes on one host with systemd-nspawn. Each node is a Debian system
// with its own systemd, D-Bus, journal, address and package database. A lab connects its nodes with
// a bridge in an isolated network namespace.
//
// Each node writes to an overlay on a shared base image, which debootstrap builds once from the
// host's apt mirror into the user's cache directory. Nodes share the host's kernel; README.md lists
// the resulting limits.
//
// Commands run only through the node's systemd (Node.Run). Plain nsenter would keep the host's
// capabilities, such as setting the clock.
//
// All resources of a lab can be found by its ID, so Close can remove them in any state, and New
// removes labs whose owner was killed.
//
// The package requires root and the tools from `.ci/install machines`.
package machine
