// Package vagrant tests the lab in the top-level vagrant directory. It runs a real `vagrant up` of
// three lxc nodes, verifies the group, halts and restarts the master, and destroys the lab.
//
// The tests use a bare e2e/harness/machine lab: an isolated network namespace and, per command, a mount
// namespace with private lxc directories. They do not touch the host's containers and leave nothing
// behind.
//
// Settings for other providers are only validated against their plugins.
package vagrant
