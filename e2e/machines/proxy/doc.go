// Package proxy tests proxies on machines under write load: the systemd unit, package upgrades,
// Consul DNS and the virtual address.
package proxy
