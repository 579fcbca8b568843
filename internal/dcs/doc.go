// Package dcs is the area for the distributed configuration store, which is Consul: the client, records, audit log,
// roles, ACL policies and an in-memory server. Its packages may import internal/redis and the layers below it.
package dcs
