package assess

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/text"
)

// MaxLag is the replication lag, in bytes, above which the offsets check fails.
const MaxLag = 16 << 20

// checkRoles checks that there is one master and that all other servers replicate from its
// announced address (hazard S11).
func (v *view) checkRoles(f *finding) {
	f.want = "one master, with all other servers as its replicas"
	f.relyOn(live(v.servers)...)
	switch {
	case len(v.claims) == 0:
		f.fail("no server is master")
	case len(v.claims) > 1:
		f.fail(cmp.Or(v.outdatedRole(), v.explainTwoMasters(), text.List(nodesOf(v.claims))+" each claim to be master"))
	}
	if v.master == nil {
		return
	}
	f.seen = fmt.Sprintf("master %s, %s", v.master.node, text.Count(len(live(v.servers))-1, "replica"))
	for _, m := range live(v.servers) {
		r := m.inst.Redis
		if r.Role == fleet.RoleReplica && r.Master != v.master.addr {
			f.fail(fmt.Sprintf("%s replicates from %s instead of %s (%s)", m.node,
				health.NameAt(v.now.Servers, r.Master), v.master.node, v.master.addr))
		}
	}
}

func (v *view) liveReplicas() []*member {
	return filter(live(v.servers), func(m *member) bool { return m.inst.Redis.Role == fleet.RoleReplica })
}

// checkLinks checks that each replica's link is up and that the master streams writes to it. After
// a full sync, the link is up before streaming starts (see agent/observe).
func (v *view) checkLinks(f *finding) {
	replicas := v.liveReplicas()
	f.want = "every replica's link is up, and the master lists the replica as online"
	f.seen = text.Count(len(replicas), "link") + " up"
	f.relyOn(live(v.servers)...)
	for _, m := range replicas {
		switch {
		case m.inst.Redis.Link != "up" && m.inst.Progress != nil:
			f.fail(m.node, "is", m.inst.Progress.String())
		case m.inst.Redis.Link != "up":
			f.fail(m.node+"'s replication link to", health.NameAt(v.now.Servers, m.inst.Redis.Master), "is down")
		case v.master != nil && m.inst.Redis.Master == v.master.addr &&
			!slices.Contains(v.master.inst.Redis.Replicas, m.addr):
			f.fail(v.master.node, "does not list replica", m.node, "("+m.addr.String()+") as online, or is not streaming writes to it yet")
		}
	}
}

// checkOffsets checks that no replica is far behind.
func (v *view) checkOffsets(f *finding) {
	f.want = "no replica more than 16 MiB behind"
	var most int64
	if v.master == nil {
		f.fail("no master to measure the lag against")
		return
	}
	f.relyOn(v.master)
	for _, m := range v.liveReplicas() {
		behind := v.lagBytes(m)
		most = max(most, behind)
		if behind > MaxLag {
			f.fail(m.node, "is", text.Bytes(behind), "behind")
		}
	}
	f.seen = "at most " + text.Bytes(most) + " behind"
	if most == 0 {
		f.seen = "less than 64 KiB behind"
	}
	for _, m := range v.liveReplicas() {
		if m.inst.Redis.Skipped {
			f.fail(m.node, "has skipped a write that it could not run (see its log);", v.skipRemedy(m))
		}
		if m.inst.Redis.LacksKeys && m.inst.Redis.Master == v.master.addr {
			advice := fmt.Sprintf("send it REPLICAOF NO ONE, then REPLICAOF %s %d", v.master.addr.Host, v.master.addr.Port)
			if v.g.Topology == fleet.Cluster { // which refuses REPLICAOF
				advice = "move its snapshot and append-only files out of its directory, then send it SHUTDOWN NOSAVE"
			}
			f.fail(fmt.Sprintf("%s is in sync with %s but is missing most keys, which were deleted on the replica; to force a full "+
				"sync, %s", m.node, v.master.node, advice))
		}
	}
}

// skipRemedy returns what repairs a replica that has skipped a write.
func (v *view) skipRemedy(m *member) string {
	if m.inst.Under != "" {
		return "restart " + m.inst.Under + " for a full sync"
	}
	if master := v.master.inst; master != nil && master.Redis != nil && master.Redis.Version != m.inst.Redis.Version {
		return "it runs version " + m.inst.Redis.Version + " and its master " + master.Redis.Version + ", so finish the upgrade"
	}
	return "its agent will restart it for a full sync"
}

// lagBytes returns a replica's lag in bytes, or 0 if it is unknown or below 64 KiB.
func (v *view) lagBytes(m *member) int64 {
	if v.master == nil {
		return m.site().Behind
	}
	return v.master.inst.Redis.Behind[m.addr.String()]
}

// checkLineage checks that all servers share a replication ID.
func (v *view) checkLineage(f *finding) {
	f.want = "all servers have the same replication ID"
	byID := map[string][]string{}
	for _, m := range live(v.servers) {
		f.relyOn(m)
		id := m.inst.Redis.ReplID
		byID[id] = append(byID[id], m.node)
	}
	if len(byID) == 1 {
		f.seen = "replication ID " + slices.Sorted(maps.Keys(byID))[0]
		return
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		f.fail("replication ID", id, "is on", text.List(byID[id]))
	}
}

// checkConfigRewrite checks that CONFIG REWRITE works. Without it, a restart undoes a failover
// (hazard S15).
func (v *view) checkConfigRewrite(f *finding) {
	f.want = "CONFIG REWRITE succeeds on every server"
	f.seen = "OK on " + text.Count(len(live(v.servers)), "server")
	for _, m := range v.answering() {
		f.relyOn(m)
		if under := m.inst.Under; under != "" {
			f.seen += "; not tested on " + m.node + ", which still runs under its pre-adoption unit"
		}
		if reply := m.inst.Redis.RewriteError; reply != "" {
			f.fail("CONFIG REWRITE failed on", m.node+":", reply)
		}
	}
}

// checkCredentials checks that all instances have the current password (hazard S9).
func (v *view) checkCredentials(f *finding) {
	f.want = "the group's password on every server and sentinel"
	version := 0
	if v.rec != nil {
		version = v.rec.CredentialsVersion
		f.want += fmt.Sprintf(", version %d", version)
	}
	all := slices.Concat(live(v.servers), live(v.sentinels))
	f.seen = fmt.Sprintf("version %d on %s", version, text.Count(len(all), "instance"))
	for _, m := range slices.Concat(v.servers, v.sentinels) {
		if m.reply.code == "WRONGPASS" || m.reply.code == "NOAUTH" {
			f.fail(string(m.id), "on", m.node, m.whyDown())
		}
	}
	for _, m := range all {
		f.relyOn(m)
		if m.inst.SecretVersion < version && v.fleetState.Rotates(v.g.Name) { // m still shares a password with its peers, and the rotation waits for it
			f.seen = fmt.Sprintf("rotating to version %d on %s", version, text.Count(len(all), "instance"))
			continue
		}
		advice := v.passwordAdvice()
		if m.kind == fleet.KindSentinel {
			advice = "to restore it, stop the sentinel so that its agent restarts it"
		}
		for _, wrong := range m.wrongCredentials() {
			f.fail(wrong, "of", string(m.id), "on", m.node, "does not match the group's password ("+advice+")")
		}
		if m.inst.SecretVersion != version {
			f.fail(fmt.Sprintf("%s on %s has credentials version %d", m.id, m.node, m.inst.SecretVersion))
		}
	}
}

func (m *member) wrongCredentials() []string {
	var out []string
	if m.kind == fleet.KindSentinel {
		if !m.inst.Sentinel.PasswordOK {
			out = append(out, "requirepass")
		}
		return out
	}
	if !m.inst.Redis.PasswordOK {
		out = append(out, "requirepass")
	}
	if !m.inst.Redis.MasterAuthOK {
		out = append(out, "masterauth")
	}
	return out
}

// checkPeerAuth checks that all servers accept each other's masterauth, so that replication resumes
// after any failover (hazard S9).
func (v *view) checkPeerAuth(f *finding) {
	f.want = "all servers accept each other's masterauth"
	pairs := 0
	for _, from := range live(v.servers) {
		f.relyOn(from)
		for _, to := range live(v.servers) {
			if from == to {
				continue
			}
			pairs++
			i := slices.IndexFunc(from.inst.Redis.Peers, func(p fleet.PeerProbe) bool { return p.Addr == to.addr })
			switch {
			case i < 0:
				f.fail(from.node, "has not yet checked its connection to", to.node)
			case from.inst.Redis.Peers[i].Error != "":
				f.fail(from.node, "cannot log in to", to.node+":", from.inst.Redis.Peers[i].Error)
			}
		}
	}
	f.seen = text.Count(pairs, "pair") + " authenticated"
}

func (v *view) checkReadOnly(f *finding) {
	replicas := v.liveReplicas()
	f.want = "replica-read-only is set on every replica"
	f.seen = text.Count(len(replicas), "replica") + " read-only"
	for _, m := range replicas {
		f.relyOn(m)
		if !m.inst.Redis.ReadOnly {
			f.fail(m.node, "is a replica and accepts writes")
		}
	}
}

// checkWritePath checks that a test write reached every replica and that the replicas refuse
// writes. After bootstrap, it uses the recorded result.
func (v *view) checkWritePath(f *finding) {
	f.want = "a test write reaches every replica, and replicas refuse writes"
	switch {
	case v.rec == nil:
		f.fail("the group has not been formed")
		return
	case v.rec.WriteProved:
		f.seen = "verified when the group formed"
		return
	case v.rec.Adopted != nil:
		f.seen = "not tested: the group was already serving when adopted; see links and offsets"
		return
	case v.site != nil && v.rec.Probe == "":
		f.seen = "not tested: the group was created as a standby; see links and offsets"
		return
	case v.rec.Probe == "":
		f.fail("the write path was never verified")
		return
	}
	f.seen = "the test write reached " + text.Count(len(live(v.servers)), "server")
	for _, m := range live(v.servers) {
		f.relyOn(m)
		r := m.inst.Redis
		if r.ProbeSeen != v.rec.Probe {
			f.fail("the test write has not reached", m.node)
		}
		if r.Role == fleet.RoleReplica && !r.WriteRefused {
			f.fail("a test write has not been refused by replica", m.node)
		}
	}
}

// checkDrift checks that the instances run with the desired settings. Agents compare only with
// their current goal, so undelivered changes are detected separately.
func (v *view) checkDrift(f *finding) {
	f.want = "servers and sentinels run with the configured settings"
	f.seen = "none"
	late, pending := v.serversWithOldSettings(), "received the latest settings yet"
	restarts := func(op fleet.Operation) bool { return op.Rollout.Again }
	if slices.ContainsFunc(fleet.OpenOperations(v.fleetState, v.g.Name, fleet.OperationRollout), restarts) {
		pending = "been restarted yet"
	}
	switch len(late) {
	case 0:
	case 1:
		f.fail(late[0].node, "has not", pending)
	default:
		f.fail(text.List(nodesOf(late)), "have not", pending)
	}
	for _, m := range live(v.servers) {
		f.relyOn(m)
		if m.inst.Under != "" {
			f.seen += "; not compared on " + m.node + ", which still runs under its pre-adoption unit"
		} else if installed := v.engineOn(m.node); installed != "" && m.inst.Redis.Version != "" && installed != m.inst.Redis.Version {
			f.seen += fmt.Sprintf("; not compared on %s, which runs %s until its next restart but has %s installed", m.node, m.inst.Redis.Version, installed)
		}
		if drift := m.inst.Redis.Drift; len(drift) > 0 && !slices.Contains(late, m) {
			f.fail(m.node, "has configuration drift in", strings.Join(drift, ", ")+valuesOf(m.inst.ManualChanges))
		}
	}
	v.sentinelDrift(f)
	v.usersDrift(f)
	v.tlsDrift(f)
}

// sentinelDrift checks the sentinels' settings. A manual change made on all sentinels is treated as
// intentional.
func (v *view) sentinelDrift(f *finding) {
	if late := v.lateSentinels(); len(late) > 0 {
		f.fail("the latest settings have not reached the sentinel on", text.List(nodesOf(late)), "yet")
		return
	}
	drifts := map[string][]string{}
	for _, m := range live(v.sentinels) {
		f.relyOn(m)
		drift := strings.Join(m.inst.Sentinel.Drift, " ")
		drifts[drift] = append(drifts[drift], m.node)
	}
	for _, drift := range slices.Sorted(maps.Keys(drifts)) {
		switch {
		case drift == "":
		case len(drifts) == 1:
			f.seen += "; all sentinels differ from the spec, which sets " + drift
		default:
			f.fail("the sentinels' settings differ; to match the spec, run", "SENTINEL SET", v.g.Sentinel.MasterName, drift, "on", text.List(drifts[drift]))
		}
	}
}

// engineOn returns the version of the group's engine installed on node, or "" if unknown.
func (v *view) engineOn(node string) string {
	want, r := v.g.EngineSpec(), v.fleetState.Reports[node].Report
	if goal := v.fleetState.InstanceGoal(node, v.g.Name, fleet.KindRedis); goal != nil && goal.Engine != "" { // an upgrade may not have reached this node
		want = goal.EngineSpec()
	}
	version, _ := r.Engine(want)
	return version
}

// isPendingSettingsChange reports whether op is a settings change that rec does not reflect yet.
func isPendingSettingsChange(op fleet.Operation, rec fleet.Group) bool {
	if op.Kind == fleet.OperationRollout {
		return op.Phase != fleet.OperationDone && (rec.Settings == nil || rec.Settings.Request != op.ID)
	}
	return op.Kind == fleet.OperationSettings && op.Phase == fleet.OperationPending
}

// serversWithOldSettings returns the running servers that lack the latest settings: all of them until the coordinator
// starts the operation.
func (v *view) serversWithOldSettings() []*member {
	if v.rec == nil || v.rec.Phase != fleet.PhaseServing {
		return nil // bootstrap uses the current spec
	}
	for _, op := range v.fleetState.Operations {
		if slices.Contains(op.Groups, v.g.Name) && isPendingSettingsChange(op, *v.rec) {
			return live(v.servers)
		}
	}
	if v.rec.Settings == nil {
		return nil
	}
	return filter(live(v.servers), func(m *member) bool {
		return m.inst.Redis.Settings < v.rec.Settings.Change
	})
}
