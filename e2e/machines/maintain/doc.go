// Package maintain tests `redfleet maintain` on machines that `redfleet deploy` has set up.
//
// "make test-maintain" patches and reboots five machines. Three run a synchronous job queue, a cache and a cluster, one
// runs only a Consul server, and one only a proxy. Clients write through both proxies all the time. The test prints:
//
//	maintain hosts=5 lost=0 messages=… masters_per_node=…
//
// lost counts the acknowledged jobs and writes that are missing afterwards. It must be 0.
//
// messages counts what a webhook with min_severity = "notice" has received during the run. It must be the one summary.
//
// masters_per_node lists the masters on the three nodes. Each must be where it was, or on its preferred node.
//
// The same fleet then goes through a run that fails, is killed at each step, loses another host, and meets a host that
// does not boot. A second fleet has an existing Consul.
package maintain
