// Package cgroups tests `redfleet run` under the memory limits of cgroup v2, and the kernel's OOM killer. The
// tests have the build tag long and run in an emulated machine with Debian's kernel, so they work the same on every
// host, need no KVM, and change none of the host's cgroups. `make test-cgroups` installs the tools and runs them.
//
// They check the reported limits and free memory, OOM kills of a server and of a whole container, and the memory gate of a
// full cache.
package cgroups
