// Package proxied tests proxies on machines, under clients that write all the time: their unit, the package's
// upgrade, their name in Consul and their virtual address.
package proxied
