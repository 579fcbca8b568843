// Package upgrade tests that a fleet of the last release can be upgraded node by node, and taken back, without
// affecting its data, clients or scripts. It runs the released and the current binary on loopback. Package e2e/stored
// opens what earlier releases stored.
package upgrade
