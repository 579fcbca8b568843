// Package group tests a group's life cycle on machines: `dpkg -i`, verification, failover and
// rejoin.
package group
