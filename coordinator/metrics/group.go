package metrics

import (
	"strconv"
	"time"

	"github.com/redfleet/redfleet/coordinator/trouble"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/metrics"
)

func tellGroup(s metrics.Samples, w fleet.World, a fleet.Assessment) {
	s.With("topology", string(a.Topology)).Gauge("redfleet_group_info", "A group, with its topology.", 1)
	for _, state := range []fleet.GroupState{fleet.GroupForming, fleet.GroupElecting, fleet.GroupStarting, fleet.GroupVerifying,
		fleet.GroupServing, fleet.GroupDegraded, fleet.GroupDown} {
		s.With("state", string(state)).Flag("redfleet_group_state", "The group is in this state.", a.State == state)
	}
	if a.Site != nil {
		s.With("state", string(fleet.GroupStandby)).Flag("redfleet_group_state", "The group is in this state.", a.State == fleet.GroupStandby)
		s.With("state", string(a.Site.State)).Gauge("redfleet_group_site_epoch", "The site epoch of a group with two sites, and the part that this one plays.", float64(a.Site.Epoch))
	}
	failed := 0
	for _, c := range a.Checks {
		if !c.OK {
			failed++
			s.With("check", c.Name).Gauge("redfleet_group_check_failed", "A check of verify that does not hold.", 1)
		}
	}
	s.Gauge("redfleet_group_checks_failed", "How many checks of verify do not hold.", float64(failed))
	if q := a.Quorum; q != nil {
		s.Gauge("redfleet_group_sentinels", "The sentinels that the group is to have.", float64(len(a.Sentinels)))
		s.Gauge("redfleet_group_sentinels_reachable", "Those that run and reach each other.", float64(q.Reachable))
		s.Gauge("redfleet_group_sentinels_needed", "Those that a failover needs: the quorum, or the majority.", float64(max(q.Required, q.Majority)))
	}
	for _, p := range a.Proxies {
		s := s.With("proxy", p.Name)
		s.Flag("redfleet_group_proxy_ok", "A client of this proxy comes to the group's master.", p.OK)
		s.Flag("redfleet_group_proxy_expected", "The proxy was not stopped, and its node is neither drained nor gone.", trouble.Expected(w, p))
	}
	tellCertificates(s, w.Now, a.Certificates)
	if a.Backup != nil {
		tellBackups(s, w.Now, *a.Backup)
	}
	if a.Topology != fleet.Cluster {
		tellServers(s, "", a.Master, a.Replicas)
		return
	}
	var served fleet.Slots
	for _, shard := range a.Shards {
		number := strconv.Itoa(shard.Shard)
		served = served.With(shard.Slots)
		s.With("shard", number).Gauge("redfleet_shard_slots", "The slots that the shard's master claims.", float64(shard.Slots.Count()))
		tellServers(s, number, shard.Master, shard.Replicas)
	}
	s.Gauge("redfleet_group_shards", "The shards of a cluster.", float64(len(a.Shards)))
	s.Gauge("redfleet_group_slots_served", "The slots, of 16384, that a master claims which runs.", float64(served.Count()))
}

func tellCertificates(s metrics.Samples, now time.Time, all []fleet.CertificateStatus) {
	for _, c := range all {
		s.With("of", c.Of, "name", c.Name).Gauge("redfleet_certificate_left_seconds", "The time until a certificate ends.", c.Ends.Sub(now).Seconds())
	}
}

func tellBackups(s metrics.Samples, now time.Time, b fleet.BackupStatus) {
	s.Gauge("redfleet_backups", "The whole backups in the group's store.", float64(b.Count))
	s.Flag("redfleet_backup_late", "The newest proven backup is older than the schedule allows.", b.Late)
	s.Flag("redfleet_backup_failing", "The last try at a backup, its proof, its log or its removal has failed.", b.Error != "")
	if b.Last != nil {
		s.Gauge("redfleet_backup_age_seconds", "The time since the moment that the newest backup holds.", now.Sub(b.Last.At).Seconds())
		s.Gauge("redfleet_backup_bytes", "What the newest backup takes in the store.", float64(b.Last.Bytes))
	}
	if b.Proven != nil {
		s.Gauge("redfleet_backup_proven_age_seconds", "The time since the moment that the newest proven backup holds.", now.Sub(b.Proven.At).Seconds())
	}
	if !b.LogUntil.IsZero() {
		s.Gauge("redfleet_backup_log_age_seconds", "The time since the moment that the log is known to reach; up to 5 minutes while it is followed.", now.Sub(b.LogUntil).Seconds())
	}
}

func tellServers(s metrics.Samples, shard string, master *fleet.MasterStatus, replicas []fleet.ReplicaStatus) {
	s = s.With("shard", shard)
	s.Flag("redfleet_group_has_master", "A server is the master of the group, or of this shard.", master != nil)
	if master != nil {
		s.With("node", master.Node).Gauge("redfleet_group_master", "The node that has the master.", 1)
	}
	s.Gauge("redfleet_group_replicas", "The servers but for the master, running or not.", float64(len(replicas)))
	for _, r := range replicas {
		s := s.With("node", r.Node)
		s.Flag("redfleet_replica_link_up", "The replica runs, and has its link to a master.", r.Link == "up")
		s.Gauge("redfleet_replica_lag_bytes", "How far it is behind: a power of two, and 0 below 64 KiB.", float64(r.LagBytes))
	}
}
