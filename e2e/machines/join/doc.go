// Package join tests redfleet init and redfleet join on fresh machines without an engine, against a
// Consul with default-deny ACLs.
package join
