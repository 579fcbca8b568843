// Package clustered takes a Redis Cluster on machines through its life, in both layouts: six machines, and
// three with two instances each. It is made from the package, under systemd and the boot fence; masters are
// killed and cut off, and machines lose their power.
package clustered
