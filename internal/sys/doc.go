// Package sys is the area for the operating system: files, processes, ports, HTTP servers, metrics and labelled side
// effects. Its packages know nothing of Redis or Consul, and may import only internal/fleet.
package sys
