// Package upgrade tests that fleets created by versions 0.1.0 to 0.6.0 can be upgraded node by
// node, keeping their data, records and files, without affecting clients or scripts. It runs the
// released and the current binary on loopback.
package upgrade
