// Package sites has the test of a standby site on machines, where the boot fence
// gives a server its role and units start by themselves. Package site has the rest.
package sites
