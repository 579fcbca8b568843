// Package report converts observations into the parts of a node's report. It keeps no state.
package report

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/site"
)

// minLag is the lag in bytes below which a replica counts as in sync.
const minLag = 64 << 10

// firstSyncTime is how long after its start a replica is expected to need a full sync.
const firstSyncTime = 30 * time.Minute

// maxRulesBytes limits the ACL rules in a report, in bytes.
const maxRulesBytes = 200

// Redis returns the report of a server that has responded.
func Redis(s observe.Seen) *fleet.RedisReport {
	i := s.Info
	r := &fleet.RedisReport{
		Version: i.Version, Role: i.Role, ReplID: i.ReplID, Master: i.Master, ReplicaPriority: i.ReplicaPriority,
		ReadOnly: i.ReplicaReadOnly, Loading: i.Loading, Ending: i.Ending, RewriteError: s.RewriteError, PasswordOK: i.PasswordOK,
		MasterAuthOK: i.MasterAuthOK, Peers: s.Probes, ProbeSeen: s.ProbeSeen, WriteRefused: s.WriteRefused, Drift: s.Drift,
	}
	r.Settings, r.SettingsError = s.Facts.Memory.Settings, s.Facts.Memory.SettingsError
	r.Resync = s.Facts.Memory.Resync
	r.AOFError, r.SaveError = i.AOF && !i.AOFOK, !i.SaveOK
	r.SaveStops, r.Full = r.SaveError && i.SaveStops, s.Full
	r.Measurements, r.Cluster, r.NoClients = s.Measurements, s.Cluster, i.Refuses
	r.EngineBugs, r.Capacity = s.EngineBugs, s.Capacity
	if facts := s.Facts.Redis; facts != nil {
		r.AwaitsModules = facts.AwaitsModules && facts.Priority == 0 && !facts.Electable
	}
	if i.Role == fleet.RoleMaster {
		r.MinReplicas, r.GoodReplicas = i.MinReplicas, i.GoodReplicas
		r.Barred = strings.ToValidUTF8(i.Barred[:min(len(i.Barred), maxRulesBytes)], "")
	}
	if i.Role == fleet.RoleReplica {
		r.Link = "down"
		if i.LinkUp {
			r.Link = "up"
		}
		r.RejectsWrites = s.RejectsWrites
		r.FirstSync = i.SyncInProgress && i.Uptime < firstSyncTime
		r.LacksKeys, r.Skipped = s.LacksKeys, s.Facts.Redis != nil && s.Facts.Redis.Skipped
	}
	for _, rep := range i.Replicas {
		if rep.State != "online" || rep.Addr.Port == 0 { // a client such as redis-cli --rdb announces no port
			continue
		}
		r.Replicas = append(r.Replicas, rep.Addr)
		if lag := roundLag(rep.LagBytes); lag > 0 {
			if r.Behind == nil {
				r.Behind = map[string]int64{}
			}
			r.Behind[rep.Addr.String()] = lag
		}
	}
	slices.SortFunc(r.Replicas, func(a, b fleet.Addr) int { return strings.Compare(a.String(), b.String()) })
	return r
}

// roundLag rounds up to a power of two, and to 0 below minLag.
func roundLag(n int64) int64 {
	if n < minLag {
		return 0
	}
	return 1 << bits.Len64(uint64(n-1))
}

// StatusLine summarizes a report for `systemctl status redfleet-agent`.
func StatusLine(r fleet.Report, assigned int) string {
	var down []string
	running := 0
	for _, i := range r.Instances[:assigned] {
		if i.State == fleet.Running {
			running++
			continue
		}
		down = append(down, fmt.Sprintf("%s is %s: %s", i.ID, i.State, i.Reason))
	}
	line := fmt.Sprintf("node %s, plan %d, %d of %d instances running", r.Node, r.Epoch, running, assigned)
	if assigned == 0 {
		line = fmt.Sprintf("node %s, no instances assigned", r.Node)
	}
	if r.Problem != "" {
		down = append(down, r.Problem)
	}
	return strings.Join(append([]string{line}, down...), "; ")
}

// Site returns an instance's part in a standby site, or nil. waits is why its next step is pending.
func Site(s observe.Seen, waits string) *fleet.SiteReport {
	if s.Facts.Site == nil {
		return nil
	}
	r := site.Report(*s.Facts.Site)
	r.Behind, r.Waits = roundLag(r.Behind), waits
	return &r
}

// TLS returns the TLS stage that an instance has reached. failed is the error of its last step.
func TLS(g fleet.InstanceGoal, s observe.Seen, failed string) fleet.TLSReport {
	r := fleet.TLSReport{ClearClients: s.Facts.TLS.Clients}
	if s.Facts.Memory.TLSOf == s.Facts.Identity {
		r.TLSMode = s.Facts.Memory.TLS
	}
	if g.TLS.Step > 0 && !s.AtStage {
		r.Waits = cmp.Or(failed, s.Answer)
		if s.Facts.TLS.MasterBehind {
			r.Waits, r.Code = fleet.WaitsForMaster, fleet.CodeWaitsForMaster
		}
	}
	return r
}

// AOFIncomplete reports whether a replica has yet to write the AOF that follows a full sync or a start from a snapshot.
// An AOF that was turned off manually is drift instead.
func AOFIncomplete(g fleet.InstanceGoal, s observe.Seen) bool {
	m := s.Facts.Memory
	return s.Info.Role == fleet.RoleReplica && g.Config.Persistent() && m.AOFWasOff && (s.Info.AOF || m.RaisePriority || m.Resumed)
}
