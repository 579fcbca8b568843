# Alert rules for rule_files in prometheus.yml; see docs/reference/alerts.md. They assume a scrape_interval of 5s
# and the jobs in scrape.yml. The "do" annotation is a command to paste, and "or" is an alternative.
#
# The coordinators identify the cause and suppress conditions that an operation or drain explains, so most
# rules only set how long a condition must last. The comment below each alert name goes into the manual.
#
# The leading coordinator raises the same alerts. It takes "for", the severity, "summary" and "first_step" from the copy
# of this file in its binary.
groups:
  - name: redfleet
    interval: 5s
    rules:
      # Every coordinator reports on the whole fleet. Use the most recently scraped one that can reach Consul.
      - record: redfleet:newest
        expr: topk by (fleet) (1, max by (fleet, coordinator) (timestamp(redfleet_consul_up) and redfleet_consul_up == 1))
      - record: redfleet:trouble
        expr: group by (fleet, trouble, group, node, unit, operation, proxy, by_hand) (redfleet_trouble and on (fleet, coordinator) redfleet:newest)

      - alert: RedfleetNoMaster
        # The group has no known master.
        # See: docs/operations/troubleshooting.md#no-master
        expr: redfleet:trouble{trouble="NoMaster"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has no master'
          first_step: 'Run `redfleet status {{ $labels.group }}` for the cause.'
          description: >-
            No server is known to accept writes. The suggested command shows the cause and how to recover.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetSlotsUnserved
        # A cluster does not serve all slots.
        # See: docs/operations/troubleshooting.md#cluster-problems
        expr: redfleet:trouble{trouble="SlotsUnserved"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} does not serve all slots'
          first_step: 'Bring the nodes back, or run `redfleet cluster repair {{ $labels.group }}`.'
          description: >-
            A shard has no master, or the masters cannot reach each other. Bring the nodes back if possible. The suggested command
            makes the repairs that cannot lose data, and otherwise lists your options.
          do: 'redfleet cluster repair {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetWritesWaiting
        # A synchronous group has a master, but cannot confirm writes.
        # See: docs/operations/troubleshooting.md#writes-wait-for-the-in-sync-set
        expr: redfleet:trouble{trouble="WritesWaiting"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'writes to {{ $labels.fleet }}/{{ $labels.group }} are waiting for its in-sync set'
          first_step: 'Run `redfleet status {{ $labels.group }}` for the cause.'
          description: >-
            The proxies cannot answer reads or writes, because too few servers acknowledge them or the in-sync set cannot change.
            The suggested command shows the set and the cause.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetQuorumLost
        # Too few Sentinels remain for a failover.
        # See: docs/operations/troubleshooting.md#sentinels-are-down-or-unreachable
        expr: redfleet:trouble{trouble="QuorumLost"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} cannot fail over: its sentinel on {{ $labels.node }} is unavailable'
          first_step: 'Bring {{ $labels.node }} back, or restart {{ $labels.unit }} on it.'
          description: >-
            The master is serving, but too few sentinels are running and connected to replace it. If the node is down or
            partitioned, fix that first.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetWritesRefused
        # The master has too few replicas or too many clients, or its ACL denies writes.
        # See: docs/operations/troubleshooting.md#the-master-refuses-writes
        expr: redfleet:trouble{trouble="WritesRefused"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the master of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} refuses writes'
          first_step: 'Run `redfleet status {{ $labels.group }}`. Revert manual changes as for Drift.'
          description: >-
            {{ if $labels.by_hand }}min-replicas-to-write or maxclients was changed manually. The suggested command restores the
            values from the spec.{{ else }}The master has too few replicas or too many clients, or its ACL was changed. The suggested
            command shows the cause and the fix.{{ end }}
          do: '{{ if $labels.by_hand }}redfleet apply <(redfleet spec show --fleet {{ $labels.fleet }}) --settings {{ $labels.group }} --fleet {{ $labels.fleet }}{{ else }}redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}{{ end }}'

      - alert: RedfleetMemoryFull
        # The master refuses writes for lack of memory, or keys that cannot be evicted use over 95% of `maxmemory`.
        # See: docs/operations/troubleshooting.md#the-master-refuses-writes
        expr: redfleet:trouble{trouble="MemoryFull"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the memory of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is full or nearly full'
          first_step: 'Delete keys, or raise `maxmemory` in the spec.'
          description: >-
            The master cannot evict keys, so it refuses writes or soon will. Delete keys or raise maxmemory. The suggested command
            opens the stored spec in an editor and applies it; update your own spec file too.
          do: 'f=$(mktemp) && redfleet spec show --fleet {{ $labels.fleet }} >$f && ${EDITOR:-vi} $f && redfleet apply $f --fleet {{ $labels.fleet }}'

      - alert: RedfleetPersistenceFailing
        # A server cannot write its data to disk.
        # See: docs/operations/troubleshooting.md#a-disk-is-full
        expr: redfleet:trouble{trouble="PersistenceFailing"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} cannot persist data on {{ $labels.node }}'
          first_step: 'Free disk space or memory. Do not stop the server first.'
          description: >-
            The disk is full or faulty, or there is not enough memory to fork. A master in this state refuses writes. Free disk
            space or memory, and do not stop the server until you have.
          do: 'ssh root@{{ $labels.node }} "df -h /var/lib/redfleet; free -h"'

      - alert: RedfleetDiskLow
        # A server's disk [lacks room](docs/guides/monitoring.md#warnings-before-a-fault) for its next AOF rewrite or full sync.
        # See: docs/operations/troubleshooting.md#a-disk-is-full
        expr: redfleet:trouble{trouble="DiskLow"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} is running out of disk space on {{ $labels.node }}'
          first_step: 'Free disk space on {{ $labels.node }}, or enlarge the disk.'
          description: >-
            The group is serving, but its next rewrite or sync could fill the disk, and a master then refuses writes. The suggested
            command shows the free and the needed space.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'ssh root@{{ $labels.node }} "df -h /var/lib/redfleet; du -sh /var/lib/redfleet/*"'

      - alert: RedfleetForkMemoryLow
        # A node lacks the memory for a server's next fork.
        # See: docs/getting-started/production.md#memory
        expr: redfleet:trouble{trouble="ForkMemoryLow"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} lacks the memory for a fork on {{ $labels.node }}'
          first_step: 'Stop other processes on {{ $labels.node }}, or add memory.'
          description: >-
            The group is serving, but its next snapshot, rewrite or sync could fail, or make the kernel kill a server. The suggested
            command shows the free and the needed memory.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'ssh root@{{ $labels.node }} free -h'

      - alert: RedfleetMemoryHigh
        # Keys that cannot be evicted use over 80% of `maxmemory`.
        # See: docs/operations/troubleshooting.md#the-master-refuses-writes
        expr: redfleet:trouble{trouble="MemoryHigh"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} uses over 80% of its memory and cannot evict'
          first_step: 'Delete keys, or raise `maxmemory` in the spec.'
          description: >-
            The group will refuse writes when it reaches maxmemory. Delete keys, catch up with a queue, or raise maxmemory. The
            suggested command shows how its memory has grown.
          do: 'redfleet top {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetDrainedNodeGone
        # A drained node has been offline for an hour.
        # See: docs/operations/troubleshooting.md#a-node-is-down
        expr: redfleet:trouble{trouble="DrainedNodeGone"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the drained node {{ $labels.node }} of {{ $labels.fleet }}/{{ $labels.group }} has been offline for an hour'
          first_step: 'Start {{ $labels.node }} and run `redfleet undrain {{ $labels.node }}`, or run `redfleet node remove {{ $labels.node }}` if it is permanently lost.'
          description: >-
            The group is serving with one copy fewer. A drained node is never replaced automatically. Start it and undrain it, or
            remove it if it is permanently lost.
          do: 'redfleet undrain {{ $labels.node }} --fleet {{ $labels.fleet }}'
          or: 'redfleet node remove {{ $labels.node }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetNodeGone
        # A node or its agent is unreachable.
        # See: docs/operations/troubleshooting.md#a-node-is-down
        expr: redfleet:trouble{trouble="NodeGone"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has lost {{ $labels.node }} or its agent'
          first_step: 'Start {{ $labels.node }}, or run `redfleet node remove {{ $labels.node }}` if it is permanently lost.'
          description: >-
            The group is serving. Start the node if it is down; otherwise restart its agent. If the node is permanently lost, use
            redfleet node remove, which prompts for confirmation and accepts --replace-with.
          do: 'ssh root@{{ $labels.node }} systemctl restart redfleet-agent'
          or: 'redfleet node remove {{ $labels.node }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetServerDown
        # A server is unresponsive or blocked from starting.
        # See: docs/operations/troubleshooting.md#an-instance-does-not-start
        expr: redfleet:trouble{trouble="ServerDown"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'a server of {{ $labels.fleet }}/{{ $labels.group }} is down on {{ $labels.node }}'
          first_step: 'Run `redfleet status {{ $labels.group }}`. Restart {{ $labels.unit }} if it hangs.'
          description: >-
            The group is serving. redfleet status shows whether the server is unresponsive or blocked from starting, and why.
            A blocked server starts automatically once the cause is fixed. Restart an unresponsive one.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetSentinelDown
        # A Sentinel is down or partitioned, but failover is still possible.
        # See: docs/operations/troubleshooting.md#sentinels-are-down-or-unreachable
        expr: redfleet:trouble{trouble="SentinelDown"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the sentinel of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is down or unreachable'
          first_step: 'Restart {{ $labels.unit }} on {{ $labels.node }}, or check the network.'
          description: >-
            Failover is still possible, but the quorum is at risk. If the sentinel is running, check the network between the nodes.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetReplicaLinkDown
        # A replica is not connected to the master.
        # See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
        expr: redfleet:trouble{trouble="ReplicaLinkDown"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the replica of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is not connected to the master'
          first_step: 'Check the journal of {{ $labels.unit }}. Let a full sync finish before restarting it.'
          description: >-
            Promoting this replica would lose data. Check its journal for the cause, and let any full sync finish. A restart
            reconfigures it with the group's master and password.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetReplicaBehind
        # A replica lags by more than 16 MiB.
        # See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
        expr: redfleet:trouble{trouble="ReplicaBehind"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the replica of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is more than 16 MiB behind'
          first_step: 'Check its CPU, disk and network, and the write load.'
          description: >-
            A failover to this replica would lose those writes. Check its CPU, disk and network, and the write load. The
            suggested command shows the current lag.
          do: 'redfleet verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetSlotsOpen
        # Slots are open or claimed twice, and no operation is migrating them.
        # See: docs/operations/troubleshooting.md#cluster-problems
        expr: redfleet:trouble{trouble="SlotsOpen"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has slots that are open or claimed twice'
          first_step: 'Run `redfleet cluster repair {{ $labels.group }}`.'
          description: >-
            No operation is migrating these slots, and the coordinator has not repaired them automatically. If a repair could
            lose keys, the suggested command lists your options.
          do: 'redfleet cluster repair {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetDrift
        # A server setting was changed manually.
        # See: docs/operations/troubleshooting.md#configuration-drift
        expr: redfleet:trouble{trouble="Drift"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'a setting of {{ $labels.fleet }}/{{ $labels.group }} was changed manually on {{ $labels.node }}'
          first_step: 'Update the spec, or revert with `redfleet apply FILE --settings {{ $labels.group }}`.'
          description: >-
            redfleet status shows the setting. The suggested command reverts it. To keep the new value, add it to the spec.
          do: 'redfleet apply <(redfleet spec show --fleet {{ $labels.fleet }}) --settings {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetOperationHalted
        # An operation halted after a failure.
        # See: docs/operations/troubleshooting.md#an-operation-has-halted
        expr: redfleet:trouble{trouble="OperationHalted"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'an operation has halted in {{ $labels.fleet }}/{{ $labels.group }}'
          first_step: 'Fix the cause, then run `redfleet operations resume {{ $labels.operation }}`.'
          description: >-
            redfleet operations shows what failed. Fix the cause and resume the operation, or roll back with redfleet spec revert.
          do: 'redfleet operations resume {{ $labels.operation }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetProxyGone
        # A proxy crashed or is unreachable.
        # See: docs/operations/troubleshooting.md#proxy-problems
        expr: |
          group by (fleet, group, proxy) (
            redfleet:trouble{trouble="ProxyGone"}
            # Consul takes up to 30 s to notice.
            or (redfleet_group_proxy_expected and on (fleet, coordinator) redfleet:newest) == 1
              and on (fleet, proxy) up{job="redfleet-proxy"} == 0
          )
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'the proxy {{ $labels.proxy }} of {{ $labels.fleet }}/{{ $labels.group }} is offline'
          first_step: 'Restart the proxy, or run `redfleet proxy forget {{ $labels.proxy }}` if it is permanently lost.'
          description: >-
            The proxy exited unexpectedly or is unreachable. If it is permanently lost, use redfleet proxy forget.
          do: 'ssh root@{{ $labels.proxy }} systemctl restart redfleet-proxy'
          or: 'redfleet proxy forget {{ $labels.proxy }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetProxyAstray
        # A proxy does not route to the master, or does not hold the replies of a synchronous group.
        # See: docs/operations/troubleshooting.md#proxy-problems
        expr: redfleet:trouble{trouble="ProxyAstray"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the proxy {{ $labels.proxy }} is not routing to the master of {{ $labels.fleet }}/{{ $labels.group }}'
          first_step: 'Run `redfleet status {{ $labels.group }}` for the cause.'
          description: >-
            The group has a master, but the proxy cannot listen, cannot reach the sentinels or servers, lacks the key
            required for named users, or does not hold the replies of a synchronous group. The suggested command shows the cause.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetMastersTogether
        # One node has half of a cluster's masters.
        # See: docs/operations/troubleshooting.md#cluster-problems
        expr: redfleet:trouble{trouble="MastersTogether"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.node }} has half of the masters of {{ $labels.fleet }}/{{ $labels.group }}'
          first_step: 'Run `redfleet failover {{ $labels.group }} --from {{ $labels.node }}`.'
          description: >-
            The cluster would not survive the loss of this node, and the coordinator has not redistributed the masters. The
            suggested command moves them, or shows what prevents that.
          do: 'redfleet failover {{ $labels.group }} --from {{ $labels.node }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetZoneRedundancyLost
        # A cluster could survive the loss of any zone, but now would not.
        # See: docs/guides/cluster-operations.md#automatic-master-balancing
        expr: redfleet:trouble{trouble="ZoneRedundancyLost"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} would not survive the loss of a zone'
          first_step: 'Run `redfleet status {{ $labels.group }}`, whose warning names the zone and the remedy.'
          description: >-
            The cluster is serving, but one zone has half of its masters or more, or all usable copies of a shard, and the
            coordinator has not corrected that. The suggested command names the zone and the remedy.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetCheckFails
        # A [check](docs/reference/checks.md) fails that no other alert covers.
        # See: docs/operations/troubleshooting.md#first-steps
        expr: redfleet:trouble{trouble="CheckFails"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'a check of {{ $labels.fleet }}/{{ $labels.group }} is failing'
          first_step: 'Run `redfleet verify {{ $labels.group }}`.'
          description: >-
            The group is serving, and no other alert covers the cause. The suggested command shows the check and its result.
          do: 'redfleet verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetBackupLate
        # The last verified backup is [too old](docs/guides/backup.md#monitor-the-schedule).
        # See: docs/operations/troubleshooting.md#backups-fail-or-are-late
        expr: redfleet:trouble{trouble="BackupLate"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the last verified backup of {{ $labels.fleet }}/{{ $labels.group }} is older than its schedule allows'
          first_step: 'Run `redfleet status {{ $labels.group }}`, or take and verify a backup manually.'
          description: >-
            redfleet status shows the backup's age and any error. The alternative command takes and verifies a backup, which
            requires the fleet key.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'redfleet backup {{ $labels.group }} --fleet {{ $labels.fleet }} && redfleet backup verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetBackupFailing
        # A backup, its verification, the backup log or retention is failing.
        # See: docs/operations/troubleshooting.md#backups-fail-or-are-late
        expr: redfleet:trouble{trouble="BackupFailing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'the backups of {{ $labels.fleet }}/{{ $labels.group }} are failing'
          first_step: 'Run `redfleet status {{ $labels.group }}` for the cause.'
          description: >-
            The coordinator cannot take or verify a backup, record the backup log, or delete old backups. The suggested command
            shows the cause and the fix.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetCertificateEnds
        # A [certificate](docs/security/tls.md) expires soon.
        # See: docs/operations/troubleshooting.md#a-certificate-is-refused-or-expiring
        expr: redfleet:trouble{trouble="CertificateEnds"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'a certificate of {{ $labels.fleet }}/{{ $labels.group }} expires soon'
          first_step: 'Run `redfleet status {{ $labels.group }}` to identify it.'
          description: >-
            The suggested command identifies the certificate. Agents renew instance certificates. Renew a client certificate with
            redfleet tls issue, and your own CA with redfleet tls use-ca.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetNotFormed
        # A new group has not started serving.
        # See: docs/operations/troubleshooting.md#a-new-group-does-not-start
        expr: redfleet:trouble{trouble="NotFormed"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has not started serving'
          first_step: 'Run `redfleet status {{ $labels.group }}` for the cause.'
          description: >-
            The group is in the spec but has never served. The suggested command shows what it is waiting for.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetRecordsWrong
        # The records in Consul are missing, damaged, or from another fleet.
        # See: docs/operations/troubleshooting.md#records-are-missing-or-belong-to-another-fleet
        expr: redfleet:trouble{trouble="RecordsWrong"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the records of {{ $labels.fleet }} in Consul are missing, damaged, or from another fleet'
          first_step: 'Run `redfleet verify`.'
          description: >-
            Groups keep serving, but no changes are possible, and synchronous groups may be unable to fail over. The
            suggested command shows the problem and whether to run redfleet recover.
          do: 'redfleet verify --fleet {{ $labels.fleet }}'

      - alert: RedfleetNoLeader
        # Coordinators are running, but none is the leader.
        # See: docs/operations/troubleshooting.md#no-coordinator-is-the-leader
        expr: redfleet:trouble{trouble="NoLeader"}
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'no coordinator of {{ $labels.fleet }} is leader'
          first_step: 'Run `journalctl -u redfleet-coordinator`.'
          description: >-
            Groups keep serving and can fail over, but operations cannot proceed. The coordinators are running and can read from
            Consul. Run the suggested command on a coordinator host to see why they cannot acquire the lease.
          do: 'journalctl -u redfleet-coordinator -n 20'

      - alert: RedfleetConsulAway
        # No coordinator can reach Consul.
        # See: docs/operations/troubleshooting.md#consul-is-unreachable
        expr: max by (fleet) (redfleet_consul_up) == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'no coordinator of {{ $labels.fleet }} can reach Consul'
          first_step: 'Check Consul with `consul operator raft list-peers`.'
          description: >-
            Groups keep serving, but a synchronous group cannot fail over, and stops if any of its servers fails. No
            other alert can fire. Bring Consul back online. The suggested command lists its servers and leader.
          do: 'consul operator raft list-peers'

      - alert: RedfleetConsulDegraded
        # A Consul server is down or has stopped storing writes.
        # See: docs/operations/troubleshooting.md#consul-needs-attention
        expr: min by (fleet) (redfleet_consul_failure_tolerance and redfleet_consul_degraded == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the Consul of {{ $labels.fleet }} has lost a server'
          first_step: 'Run `redfleet status` to identify it.'
          description: >-
            It can lose {{ $value }} more. Without a majority, synchronous groups cannot fail over and nothing can be changed.
            Start the server, free its disk, or replace it. The suggested command identifies it.
          do: 'redfleet status --fleet {{ $labels.fleet }}'

      - alert: RedfleetConsulCertificateEnds
        # A certificate for Consul's API expires soon.
        # See: docs/operations/troubleshooting.md#consul-needs-attention
        expr: max by (fleet, coordinator) (redfleet_consul_certificate_expiring) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'a certificate between {{ $labels.fleet }}/{{ $labels.coordinator }} and Consul expires soon'
          first_step: 'Run `redfleet status` on that coordinator''s host.'
          description: >-
            Consul becomes unreachable when it expires. Run the suggested command on the coordinator's host to identify
            it. If redfleet deploy installed Consul, renew it with redfleet deploy --rotate-secrets.
          do: 'redfleet status --fleet {{ $labels.fleet }}'

      - alert: RedfleetNoMetrics
        # Prometheus cannot scrape any coordinator.
        # See: docs/operations/troubleshooting.md#no-coordinator-is-the-leader
        expr: |
          group by (fleet) (last_over_time(redfleet_consul_up[1d])) unless group by (fleet) (redfleet_consul_up)
          or absent_over_time(redfleet_consul_up[1d])
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus cannot scrape any coordinator{{ with $labels.fleet }} of {{ . }}{{ end }}'
          first_step: 'Start the coordinators, and check the scrape targets.'
          description: >-
            No other alert can fire. Run the suggested command on the coordinator hosts. If the coordinators are already running,
            check the metrics setting in coordinator.toml and the Prometheus targets.
          do: 'systemctl restart redfleet-coordinator'
