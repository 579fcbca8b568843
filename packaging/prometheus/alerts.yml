# redfleet's alerts, for rule_files in prometheus.yml; see docs/reference/alerts.md. They are made for a scrape_interval
# of 5s, and go with the jobs of scrape.yml. "do" is a command to paste, and "or" another one.
#
# The coordinators find the cause, and leave out what an operation or a drain explains. So a rule has
# little more to say than how long a trouble has to last.
groups:
  - name: redfleet
    interval: 5s
    rules:
      # Each coordinator tells of the whole fleet. Of those that reach Consul, the one counts that was asked last.
      - record: redfleet:newest
        expr: topk by (fleet) (1, max by (fleet, coordinator) (timestamp(redfleet_consul_up) and redfleet_consul_up == 1))
      - record: redfleet:trouble
        expr: group by (fleet, trouble, group, node, unit, operation, proxy, by_hand) (redfleet_trouble and on (fleet, coordinator) redfleet:newest)

      - alert: RedfleetNoMaster
        expr: redfleet:trouble{trouble="NoMaster"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has no master'
          description: >-
            No server is known to take writes. The command says why, and what brings one back.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetSlotsUnserved
        expr: redfleet:trouble{trouble="SlotsUnserved"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} does not serve all slots'
          description: >-
            A shard has no master, or the masters do not reach each other. Bring its machines back if you can. The command mends
            what can lose no data, and else shows the choices.
          do: 'redfleet cluster repair {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetQuorumLost
        expr: redfleet:trouble{trouble="QuorumLost"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} cannot fail over, and misses its sentinel on {{ $labels.node }}'
          description: >-
            The master serves, but too few sentinels run and reach each other to replace it. Where the machine is down or cut off,
            mend that first.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetWritesRefused
        expr: redfleet:trouble{trouble="WritesRefused"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the master of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} refuses writes'
          description: >-
            {{ if $labels.by_hand }}Somebody changed min-replicas-to-write or maxclients on it. The command brings the values of
            the spec back.{{ else }}It has too few replicas or too many clients, or its ACL was changed. The command says which,
            and what to do.{{ end }}
          do: '{{ if $labels.by_hand }}redfleet apply <(redfleet spec show --fleet {{ $labels.fleet }}) --settings {{ $labels.group }} --fleet {{ $labels.fleet }}{{ else }}redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}{{ end }}'

      - alert: RedfleetMemoryFull
        expr: |
          group by (fleet, group, node) (
            redfleet:trouble{trouble="MemoryFull"}
            or redis_memory_used_bytes{job="redfleet-agent"} / (redis_memory_max_bytes > 0) > 0.95
              and on (fleet, instance) redis_instance_info{role="master", maxmemory_policy="noeviction"}
          )
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the memory of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is full, or nearly'
          description: >-
            The master refuses writes, or soon will, since it may remove no key. Remove keys, or raise maxmemory. The command
            opens the spec for that and applies it; put the value into your own spec file too.
          do: 'f=$(mktemp) && redfleet spec show --fleet {{ $labels.fleet }} >$f && ${EDITOR:-vi} $f && redfleet apply $f --fleet {{ $labels.fleet }}'

      - alert: RedfleetPersistenceFailing
        expr: redfleet:trouble{trouble="PersistenceFailing"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} cannot write its data on {{ $labels.node }}'
          description: >-
            Its disk is full or broken, or there is no memory for a fork. A master refuses writes meanwhile. Make room, and do not
            stop the server before that.
          do: 'ssh root@{{ $labels.node }} "df -h /var/lib/redfleet; free -h"'

      - alert: RedfleetNodeGone
        expr: redfleet:trouble{trouble="NodeGone"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has lost {{ $labels.node }}, or its agent'
          description: >-
            The group serves. Start the machine if it is down, and else its agent. The other command is for a machine that will
            not come back; it asks first, and takes --replace-with.
          do: 'ssh root@{{ $labels.node }} systemctl restart redfleet-agent'
          or: 'redfleet node remove {{ $labels.node }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetServerDown
        expr: redfleet:trouble{trouble="ServerDown"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'a server of {{ $labels.fleet }}/{{ $labels.group }} stays down on {{ $labels.node }}'
          description: >-
            The group serves. The first command says whether the server hangs or is held, and by what; a held one starts by itself
            once the reason is gone. The other command is for one that hangs.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetSentinelDown
        expr: redfleet:trouble{trouble="SentinelDown"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the sentinel of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is down or cut off'
          description: >-
            Enough are left for a failover, but the quorum is at risk. Where it runs, look at the network between the nodes.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetReplicaLinkDown
        expr: |
          redfleet:trouble{trouble="ReplicaLinkDown"}
          # A server that has just come back is given time for its full sync.
          unless on (fleet, group, node) (redis_master_sync_in_progress == 1 and on (fleet, instance) redis_uptime_in_seconds < 1800)
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the replica of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} does not follow the master'
          description: >-
            It could not take over without a loss. Its journal says why the link fails; let a full sync end. A restart gives it
            the master and the password of the group again.
          do: 'ssh root@{{ $labels.node }} systemctl restart {{ $labels.unit }}'

      - alert: RedfleetReplicaBehind
        expr: redfleet:trouble{trouble="ReplicaBehind"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'the replica of {{ $labels.fleet }}/{{ $labels.group }} on {{ $labels.node }} is more than 16 MiB behind'
          description: >-
            A failover to it would lose that much. Look at its processor, its disk and its network, and at what is written. The
            command says how far behind it is.
          do: 'redfleet verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetSlotsOpen
        expr: redfleet:trouble{trouble="SlotsOpen"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has slots that are open, or claimed twice'
          description: >-
            No operation moves them, and the coordinator has not mended them by itself. Where keys could be lost the command shows
            the choices.
          do: 'redfleet cluster repair {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetDrift
        expr: redfleet:trouble{trouble="Drift"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'a setting of {{ $labels.fleet }}/{{ $labels.group }} was changed by hand on {{ $labels.node }}'
          description: >-
            redfleet status names it. The command brings the values of the spec back; to keep the new one, put it into the spec.
          do: 'redfleet apply <(redfleet spec show --fleet {{ $labels.fleet }}) --settings {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetOperationHalted
        expr: redfleet:trouble{trouble="OperationHalted"}
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: 'an operation has halted in {{ $labels.fleet }}/{{ $labels.group }}'
          description: >-
            It met a failure, which redfleet operations names. Mend that and resume it, or go back by redfleet spec revert.
          do: 'redfleet operations resume {{ $labels.operation }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetProxyGone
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
          summary: 'the proxy {{ $labels.proxy }} of {{ $labels.fleet }}/{{ $labels.group }} is gone'
          description: >-
            It ended without being stopped, or cannot be reached. The other command is for one that will not come back.
          do: 'ssh root@{{ $labels.proxy }} systemctl restart redfleet-proxy'
          or: 'redfleet proxy forget {{ $labels.proxy }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetProxyAstray
        expr: redfleet:trouble{trouble="ProxyAstray"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the proxy {{ $labels.proxy }} does not lead to the master of {{ $labels.fleet }}/{{ $labels.group }}'
          description: >-
            The group has a master. The proxy cannot listen, does not reach the sentinels or the servers, or lacks the key
            that it needs for named users; the command says which.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetMastersTogether
        expr: redfleet:trouble{trouble="MastersTogether"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.node }} has half of the masters of {{ $labels.fleet }}/{{ $labels.group }}'
          description: >-
            The cluster would not survive the loss of that machine, and the coordinator has not brought the masters apart. The
            command moves them, or says what is in the way.
          do: 'redfleet failover {{ $labels.group }} --from {{ $labels.node }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetCheckFails
        expr: redfleet:trouble{trouble="CheckFails"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'a check of {{ $labels.fleet }}/{{ $labels.group }} fails'
          description: >-
            The group serves, and no other alert tells the cause. The command names the check and what it saw.
          do: 'redfleet verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetBackupLate
        expr: redfleet:trouble{trouble="BackupLate"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'the last proven backup of {{ $labels.fleet }}/{{ $labels.group }} is older than its schedule allows'
          description: >-
            The first command says how old it is, and what fails. The second makes a backup and proves it, with the fleet's key.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'
          or: 'redfleet backup {{ $labels.group }} --fleet {{ $labels.fleet }} && redfleet backup verify {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetBackupFailing
        expr: redfleet:trouble{trouble="BackupFailing"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'the backups of {{ $labels.fleet }}/{{ $labels.group }} fail'
          description: >-
            The coordinator cannot make or prove a backup, follow the log, or remove old ones. The command says why, and what to do.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetCertificateEnds
        expr: redfleet:trouble{trouble="CertificateEnds"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'a certificate of {{ $labels.fleet }}/{{ $labels.group }} ends soon'
          description: >-
            The command says whose it is. An instance's is renewed by its agent, a client's by redfleet tls issue, your own CA by redfleet tls use-ca.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetNotFormed
        expr: redfleet:trouble{trouble="NotFormed"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.fleet }}/{{ $labels.group }} has not come up'
          description: >-
            The spec has the group, and it has never served. The command says what it waits for.
          do: 'redfleet status {{ $labels.group }} --fleet {{ $labels.fleet }}'

      - alert: RedfleetRecordsWrong
        expr: redfleet:trouble{trouble="RecordsWrong"}
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'the records of {{ $labels.fleet }} in Consul are lost, damaged, or not those of its nodes'
          description: >-
            Groups go on and fail over, but nothing can be changed. The command says what was found, and whether redfleet recover
            is the way.
          do: 'redfleet verify --fleet {{ $labels.fleet }}'

      - alert: RedfleetNoLeader
        expr: redfleet:trouble{trouble="NoLeader"}
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'no coordinator of {{ $labels.fleet }} leads'
          description: >-
            Groups go on and fail over, but no operation does. Coordinators run and can read Consul; their journal says why they
            get no lease. Run the command on one of their machines.
          do: 'journalctl -u redfleet-coordinator -n 20'

      - alert: RedfleetConsulAway
        expr: max by (fleet) (redfleet_consul_up) == 0
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: 'no coordinator of {{ $labels.fleet }} gets an answer from Consul'
          description: >-
            Groups go on and fail over, but no other alert can fire. Bring Consul back. The command says whether it has its
            servers and a leader.
          do: 'consul operator raft list-peers'

      - alert: RedfleetNoMetrics
        expr: |
          group by (fleet) (last_over_time(redfleet_consul_up[1d])) unless group by (fleet) (redfleet_consul_up)
          or absent_over_time(redfleet_consul_up[1d])
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: 'no coordinator{{ with $labels.fleet }} of {{ . }}{{ end }} answers Prometheus'
          description: >-
            No other alert can fire. Run the command on the machines of the coordinators. Where they run, look at metrics in
            coordinator.toml, and at the targets of Prometheus.
          do: 'systemctl restart redfleet-coordinator'
