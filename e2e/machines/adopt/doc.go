// Package adopt tests the adoption of running groups that were built manually from the distribution's packages.
//
// TestDeployments, which `make test-adopt` runs, builds the 25 deployments of fixtures_test.go. They imitate popular packages,
// roles and guides, with Debian's Redis. An application with its original settings writes while each one is adopted and moved
// with `redfleet restart`. It may lose no acknowledged write. With its library's retries it may see no error, and without them
// one for each switchover, except behind HAProxy and during manual restarts. After a node has lost its disk, every server must
// still allow and deny what it did before.
package adopt
