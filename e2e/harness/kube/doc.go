// Package kube runs a Kubernetes cluster with three nodes on one host, for tests.
//
// The control plane, and each node with its kubelet, kube-proxy and containerd, run in namespaces and cgroups of their
// own. The network has no route out. The host's files and kernel settings are read-only, apart from the cluster's
// directory, which holds all state and logs.
//
//	198.51.100.1       API server and DNS
//	198.51.100.11-13   nodes n1 to n3
//	203.0.113.0/24     pods
//	192.0.2.0/24       Services
//
// No image can be pulled. Up loads stand-ins for the stock images: localhost/redis:7, localhost/redis:8 and
// localhost/valkey:9. Only localhost/redis:8 has a module, the tests' own counter.
//
// The package requires root and `.ci/install kubernetes`. Under cgroup v2 it enables the cpu, cpuset, memory and pids
// controllers in the top cgroup, which in a container must not have processes. The cluster's directory cannot be on an
// overlay, so a container also needs a volume at /tmp.
package kube
