package preflight

import "slices"

// checks returns all checks in display order: the host, the network, then leftovers of other
// installations. Each why explains in full sentences what the check prevents. The comment above a
// check is its requirement in docs/reference/checks.md.
func checks() []check { return slices.Concat(hostChecks(), networkChecks(), leftoverChecks()) }

func hostChecks() []check {
	return []check{
		// The agent's settings and key are valid.
		{"config", "The agent does not start without a valid settings file and the fleet key.",
			combine(gatherConfig, checkConfig)},
		// A spec or goal is available.
		{"spec", "The checks of ports, memory, disk and other nodes need the spec, and they find most problems.",
			combine(gatherSpec, checkSpec)},
		// systemd 247 or newer is running.
		{"systemd", "Daemons and instances run as systemd units. An older systemd ignores unknown directives with only a journal " +
			"message, which leaves the coordinator without the fleet key.",
			combine(gatherSystemd, checkSystemd)},
		// A [supported engine](docs/reference/limits.md) is installed.
		{"engine", "Before 6.2, sentinels with a password cannot reach each other. A group with mixed versions cannot be downgraded.",
			combine(gatherEngines, checkEngines)},
		// No other process uses the instances' ports.
		{"ports", "An instance cannot start if another process uses its port.",
			combine(gatherPorts, checkPorts)},
		// `vm.overcommit_memory` is 1.
		{"overcommit", "Redis forks for saves and full syncs. The kernel can refuse the fork although it shares nearly all memory, and " +
			"then no replica can join.",
			combine(gatherOvercommit, checkOvercommit)},
		// Transparent huge pages are not enabled for all processes.
		{"hugepages", "With huge pages always enabled, each small write after a fork copies 2 MiB, which increases latency and memory use.",
			combine(gatherHugepages, checkHugepages)},
		// `net.core.somaxconn` does not truncate the servers' connection backlog.
		{"somaxconn", "The kernel silently limits Redis's connection backlog to this value, so a burst of clients is refused.",
			combine(gatherSomaxconn, checkSomaxconn)},
		// The open file limit is at least `maxclients` + 32.
		{"nofile", "Redis lowers maxclients if its open file limit is below maxclients + 32, and reports this only in its log.",
			combine(gatherNofile, checkNofile)},
		// The servers' `maxmemory` fits in memory. It warns if there is no limit, or no headroom
		// for a fork.
		{"memory", "The kernel kills a server that exceeds the available memory, usually the master.",
			combine(gatherMemory, checkMemory)},
		// The data directory is writable and has 64 MiB and 1,000 inodes free, and each instance is
		// on one file system. It warns about tmpfs and too little space for `maxmemory`.
		{"disk", "A full or read-only disk stops writes on the master, prevents Redis from shutting down, and prevents Sentinel from " +
			"recording the current master.",
			combine(gatherDisk, checkDisk)},
	}
}

func networkChecks() []check {
	return []check{
		// Consul is reachable.
		{"consul", "Without Consul, a node receives no goal. Running instances are unaffected.",
			combine(gatherConsul, checkConsul)},
		// The Consul token has the required permissions.
		{"rights", "A missing permission goes unnoticed until it is needed, possibly during a failover.",
			combine(gatherPermissions, checkPermissions)},
		// The server, Sentinel and cluster bus ports of the other nodes are reachable.
		{"reachable", "All servers and sentinels must reach each other, in a cluster also on the bus port (the server port plus 10000). " +
			"A firewall that drops packets goes unnoticed until the first failover.",
			combine(gatherReachable, checkReachable)},
		// The clocks agree. The thresholds are 1 s for a warning and 30 s for an error.
		{"clock", "Each server expires keys by its own clock, so they expire too early after a failover to a node that is ahead. " +
			"Timestamps in events and reports are also inconsistent.",
			combine(gatherClocks, checkClocks)},
		// No other node has this machine ID.
		{"machine-id", "Hosts that were cloned with their machine-id cannot be told apart.",
			combine(gatherIdentity, checkMachineID)},
		// No other agent uses this node name.
		{"node-name", "Two agents with the same name would overwrite each other's reports, so the second is refused.",
			combine(gatherIdentity, checkNodeName)},
		// Announced host names resolve to the nodes' addresses. It warns above 500 ms.
		{"names", "If a name resolves differently on one node, the sentinels disagree. Slow name resolution stalls Sentinel (TILT).",
			combine(gatherNames, checkHostNames)},
	}
}

func leftoverChecks() []check {
	return []check{
		// The disk has no state of another fleet.
		{"fleet-id", "Data of another fleet on this disk is never taken over: its groups stay down.",
			combine(gatherFleetID, checkFleetID)},
		// The distribution's own Redis or Valkey units are not [in the
		// way](docs/operations/troubleshooting.md#a-new-group-does-not-start).
		{"distribution", "The distribution's own Redis starts when it is installed or upgraded, on a port that an instance needs.",
			combine(gatherDistro, checkDistro)},
		// No unmanaged Redis or Sentinel is running.
		{"other-redis", "An unmanaged Redis or Sentinel can occupy a port, exhaust memory, or fail over a group that it once monitored.",
			combine(gatherOthers, checkOtherServers)},
		// No leftover configuration could bring back a manually built group.
		{"other-config", "The leftover configuration of a manually built group brings back the old master when its unit starts.",
			combine(gatherConfigs, checkOtherConfigs)},
		// needrestart is configured not to restart the instances after a library upgrade.
		{"needrestart", "After a library upgrade, needrestart restarts the services that use the library, including all Redis instances " +
			"of a node at the same time.",
			combine(gatherNeedrestart, checkNeedrestart)},
	}
}
