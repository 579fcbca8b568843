package metrics

import (
	"slices"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/metrics"
)

func writeGroup(s metrics.Samples, fleetState fleet.State, a fleet.Assessment) {
	s.With("topology", string(a.Topology)).Gauge("redfleet_group_info", "Always 1, labelled with the group's topology.", 1)
	for _, state := range []fleet.GroupState{fleet.GroupForming, fleet.GroupElecting, fleet.GroupStarting, fleet.GroupVerifying,
		fleet.GroupServing, fleet.GroupDegraded, fleet.GroupDown} {
		s.With("state", string(state)).Flag("redfleet_group_state", "1 if the group is in this state, otherwise 0.", a.State == state)
	}
	if a.Site != nil {
		s.With("state", string(fleet.GroupStandby)).Flag("redfleet_group_state", "1 if the group is in this state, otherwise 0.", a.State == fleet.GroupStandby)
		s.With("state", string(a.Site.State)).Gauge("redfleet_group_site_epoch", "Site epoch of a group with two sites, labelled with this site's state.", float64(a.Site.Epoch))
	}
	failed := 0
	for _, c := range a.Checks {
		if !c.OK {
			failed++
			s.With("check", c.Name).Gauge("redfleet_group_check_failed", "1 for each failing verify check; absent otherwise.", 1)
		}
	}
	s.Gauge("redfleet_group_checks_failed", "Number of failing verify checks.", float64(failed))
	if q := a.Quorum; q != nil {
		s.Gauge("redfleet_group_sentinels", "Number of configured sentinels.", float64(len(a.Sentinels)))
		s.Gauge("redfleet_group_sentinels_reachable", "Number of sentinels that are running and can reach each other.", float64(q.Reachable))
		s.Gauge("redfleet_group_sentinels_needed", "Number of sentinels needed for a failover: the larger of quorum and majority.", float64(max(q.Required, q.Majority)))
	}
	for _, p := range a.Proxies {
		s := s.With("proxy", p.Name)
		s.Flag("redfleet_group_proxy_ok", "1 if the proxy routes to the group's master.", p.OK)
		s.Flag("redfleet_group_proxy_expected", "1 unless the proxy was stopped or its node is drained or offline.", assess.Expected(fleetState, p))
	}
	writeInSync(s, a)
	writeCertificates(s, fleetState.Now, a.Certificates)
	if a.Backup != nil {
		writeBackups(s, fleetState.Now, *a.Backup)
	}
	if a.Topology != fleet.Cluster {
		writeServers(s, "", a.Master, a.Replicas)
		return
	}
	var served fleet.Slots
	for _, shard := range a.Shards {
		number := strconv.Itoa(shard.Shard)
		served = served.With(shard.Slots)
		s.With("shard", number).Gauge("redfleet_shard_slots", "Number of slots claimed by the shard's master.", float64(shard.Slots.Count()))
		writeServers(s, number, shard.Master, shard.Replicas)
	}
	s.Gauge("redfleet_group_shards", "Number of shards in the cluster.", float64(len(a.Shards)))
	s.Gauge("redfleet_group_slots_served", "Number of slots, out of 16384, claimed by a running master.", float64(served.Count()))
}

func writeInSync(s metrics.Samples, a fleet.Assessment) {
	if a.InSync == nil {
		return
	}
	s.Flag("redfleet_group_writes_waiting", "1 while the agents of a synchronous group report that it cannot confirm writes.",
		a.InSync.Waiting != "")
	server := func(node string) {
		s.With("node", node).Flag("redfleet_group_in_sync", "1 if the node's server is in the in-sync set of a synchronous group.",
			slices.Contains(a.InSync.Members, node))
	}
	if a.Master != nil {
		server(a.Master.Node)
	}
	for _, r := range a.Replicas {
		server(r.Node)
	}
}

func writeCertificates(s metrics.Samples, now time.Time, all []fleet.CertificateStatus) {
	for _, c := range all {
		if c.Replaced || c.Expired && c.Of == fleet.OfClient { // one series for each name that is in use
			continue
		}
		s.With("of", c.Of, "name", c.Name).Gauge("redfleet_certificate_left_seconds", "Time until the certificate expires. The label `of` is instance, client or ca.", c.Ends.Sub(now).Seconds())
	}
}

func writeBackups(s metrics.Samples, now time.Time, b fleet.BackupStatus) {
	s.Gauge("redfleet_backups", "Number of complete backups in the group's store.", float64(b.Count))
	s.Flag("redfleet_backup_late", "1 if the newest verified backup is older than the schedule allows.", b.Late)
	s.Flag("redfleet_backup_failing", "1 if the last attempt to back up, verify, archive the log or apply retention failed.", b.Error != "")
	if b.Last != nil {
		s.Gauge("redfleet_backup_age_seconds", "Age of the data in the newest backup; absent if there is none.", now.Sub(b.Last.At).Seconds())
		s.Gauge("redfleet_backup_bytes", "Stored size of the newest backup.", float64(b.Last.Bytes))
	}
	if b.Proven != nil {
		s.Gauge("redfleet_backup_proven_age_seconds", "Age of the data in the newest verified backup; absent if there is none.", now.Sub(b.Proven.At).Seconds())
	}
	if !b.LogUntil.IsZero() {
		s.Gauge("redfleet_backup_log_age_seconds", "Age of the last known end of the backup log. Up to 5 minutes is normal.", now.Sub(b.LogUntil).Seconds())
	}
}

func writeServers(s metrics.Samples, shard string, master *fleet.MasterStatus, replicas []fleet.ReplicaStatus) {
	s = s.With("shard", shard)
	s.Flag("redfleet_group_has_master", "1 if the group or shard has a master.", master != nil)
	if master != nil {
		s.With("node", master.Node).Gauge("redfleet_group_master", "1 for the node that runs the master.", 1)
	}
	s.Gauge("redfleet_group_replicas", "Number of servers other than the master, whether running or not.", float64(len(replicas)))
	for _, r := range replicas {
		s := s.With("node", r.Node)
		s.Flag("redfleet_replica_link_up", "1 if the replica is running and connected to a master.", r.Link == "up")
		s.Gauge("redfleet_replica_lag_bytes", "Replication lag as a power of two; 0 below 64 KiB.", float64(r.LagBytes))
	}
}
