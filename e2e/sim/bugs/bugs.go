// Package bugs defines deliberate bugs that the simulation must detect. Each is a source edit
// applied with go build -overlay, so the product contains no switches for them.
package bugs

// Edit replaces a text that must occur exactly once in a file. It may change only the body of a function.
type Edit struct {
	// File is relative to the module's root.
	File, Old, New string
}

// Bug is a deliberate defect.
type Bug struct {
	// Name describes the defect; Breaks lists the promises it can violate.
	Name, Breaks string
	// With, if set, selects the seeds that schedule a fault with this name prefix. InCluster
	// selects the cluster seeds, and InProxies those of sim.NewProxySchedule.
	With  string
	Edits []Edit
}

// InCluster is the With value for cluster bugs.
const InCluster = "cluster"

// InProxies is the With value for proxy bugs.
const InProxies = "proxies"

// InSynchronous is the With value for bugs of synchronous groups.
const InSynchronous = "synchronous"

// All returns every bug.
func All() []Bug {
	// Agents that check a goal's ancestry refuse a restored goal and have their own merged, whatever the epochs are.
	noAncestry := Edit{"agent/recovery.go", "return o.Goal.Record.Omits(*a.goal)", "return false"}
	return append([]Bug{
		{"the lease is not checked in the transaction", "fenced-leader", "", []Edit{
			{"internal/dcs/consul/held.go", "append([]Op{guard}, ops...)...)", "append([]Op{}, ops...)...)\n\t_ = guard"},
			{"internal/dcs/consul/held.go", "return entries[1:], nil", "return entries, nil"},
		}},
		{"the fence is skipped: a server starts as what it was", "no-empty-master, data-wins", "", []Edit{
			{"internal/ha/fence/fence.go", "return r.Return(c)", "return Start(\"as-it-was\", c.Self.Follows, \"the fence is skipped\")"},
		}},
		{"an agent follows an older goal", "resumable", "consul-rollback", []Edit{
			{"agent/state/accept.go", "case g.Epoch < n.Epoch:", "case g.Epoch < n.Epoch && false:"},
			noAncestry,
		}},
		{"a file is regenerated instead of merged", "sentinel-state-kept", "", []Edit{
			{"agent/apply/start.go", "merged, _ := redisconf.Merge(onDisk, fresh, owned)", "merged, _ := redisconf.Merge(nil, fresh, owned)"},
		}},
		{"an agent logs the password", "secrets-stay-secret", "", []Edit{
			{"agent/secrets/secrets.go", "\tif (s.Version < g.SecretVersion ||", "\tif c.Of(g).Version == 0 {\n\t\tc.Log.Info(\"opened \" + s.Shown.Reveal())\n\t}\n\tif (s.Version < g.SecretVersion ||"},
		}},
		{"a plan does not go above the epochs in the reports", "resumable", "consul-rollback", []Edit{
			{"coordinator/plan/goals.go", "highest = max(highest, r.Report.Epoch)", "_ = r.Report.Epoch"},
			noAncestry,
		}},
		{"a Consul that was rebuilt is taken for a new fleet, by plan, election and agents", "one-election", "consul-loss", []Edit{
			{"coordinator/plan/plan.go", "if reason := whyUnsafe(state); reason != \"\" {", "if reason := whyUnsafe(state); reason != \"\" && false {"},
			{"agent/state/accept.go", "case n.FleetID != \"\" && control.FleetID != n.FleetID:", "case n.FleetID != \"\" && control.FleetID != n.FleetID && false:"},
			{"coordinator/elect/stop.go", "	if len(carriers) == 0 {", "	if len(carriers) >= 0 {"},
		}},
		{"a step that failed is not tried again", "resumable", "read-only", []Edit{
			{"agent/loop.go", "err.Error(), now.Add(retryFailed)", "err.Error(), now.Add(1000 * 3600 * retryFailed)"},
		}},
		{"a session that was lost is not recreated", "resumable", "expire-agent-session", []Edit{
			{"agent/publish/report.go", "\tif !found || e.Session != p.session {\n\t\tp.forgetSession()\n", "\tif !found || e.Session != p.session {\n"},
			{"agent/publish/publish.go", "errors.Is(err, consul.ErrSessionGone):\n\t\tp.forgetSession()\n", "errors.Is(err, consul.ErrSessionGone):\n"},
		}},
		{"a node is taken out while it is the master", "one-at-a-time", "node-re", []Edit{
			{"coordinator/operation/replace/plan.go", "\t\tp.Moves = append(p.Moves, name)\n", ""},
		}},
		{"what was lost is rebuilt at epoch 0", "resumable", "recover", []Edit{
			{"coordinator/rebuild/rebuild.go", "p.Control.Committed = max(p.Control.Committed, offer.Epoch, offer.Goal.Epoch)", "_ = offer.Epoch"},
			{"coordinator/rebuild/rebuild.go", "p.Control.Committed = max(p.Control.Committed, r.Report.Epoch)", "_ = r.Report.Epoch"},
		}},
		{"a master starts again while the failover that its agent asked for is under way", "two-masters", "kill-and-restart", []Edit{
			{"internal/ha/topology/sentinel/fence.go", "return gaveUp(c, decide(c))", "return decide(c)"},
			{"internal/ha/topology/sentinel/fence.go", "\tif v, ok := switching(c.Sentinels); ok {\n\t\treturn fence.Hold(", "\tif v, ok := switching(c.Sentinels); ok && false {\n\t\treturn fence.Hold("},
			{"internal/ha/topology/sentinel/fence.go", "if node, replica, ok := promotable(c.Sentinels, need); ok {", "if node, replica, ok := promotable(c.Sentinels, need); ok && false {"},
			{"internal/ha/topology/sentinel/fence.go", "if other, ok := replicaAnswers(c); ok && unsure", "if other, ok := replicaAnswers(c); ok && false && unsure"},
		}},
		{"an empty server is not held while others hold data", "no-empty-master", "lose-data", []Edit{
			{"internal/ha/fence/lost.go", "func LostData(c Case) (Decision, bool) {\n", "func LostData(c Case) (Decision, bool) {\n\tif true {\n\t\treturn Decision{}, false\n\t}\n"},
			// These rules would also hold an empty master while a replica has a position or can be promoted.
			{"internal/ha/fence/newest.go", "\town, v := ", "\tif !c.Self.HasData {\n\t\treturn Decision{}, false\n\t}\n\town, v := "},
			{"internal/ha/topology/sentinel/fence.go", "if node, replica, ok := promotable(c.Sentinels, need); ok {", "if node, replica, ok := promotable(c.Sentinels, need); ok && c.Self.HasData {"},
			{"internal/ha/topology/sentinel/fence.go", "if other, ok := replicaAnswers(c); ok && unsure", "if other, ok := replicaAnswers(c); ok && c.Self.HasData && unsure"},
		}},
		{"a snapshot is passed over for an append-only file that was never whole", "data-wins, no-empty-master", "restore-dump", []Edit{
			{"agent/apply/snapshot.go", "if !s.SnapshotFirst {", "if !s.SnapshotFirst || true {"},
			{"internal/format/rdb/load.go", "(f.aof.temp != nil || !f.RDBTime.Before(f.looseTime))", "(f.aof.temp == nil && !f.RDBTime.Before(f.looseTime))"},
			{"internal/format/rdb/load.go", "return t != nil && !t.ModTime()", "return false && t != nil && !t.ModTime()"},
		}},
		{"nobody looks at a disk again between the election and the first start", "data-wins", "restore-dump", []Edit{
			{"coordinator/plan/plan.go", "WhyWaiting: recheckReason,", "WhyWaiting: recheckReason[:0],"},
			{"internal/ha/fence/forming.go", "if c.Seed == nil || !c.Seed.Fresh ||", "if true || c.Seed == nil || !c.Seed.Fresh ||"},
		}},
		{"a synced replica starts with its append-only file of before", "data-wins", "end-in-sync", []Edit{
			{"internal/format/rdb/load.go", "return t != nil && !t.ModTime()", "return false && t != nil && !t.ModTime()"},
		}},
		{"a replica that is behind or was paused stays eligible", "newest-wins", "freeze-host target=first", []Edit{
			{"agent/converge/eligibility.go", "case mustBar(g, in):", "case false && mustBar(g, in):"},
			{"agent/positions/round.go", "if ro.paused && eligible &&", "if false && ro.paused && eligible &&"},
		}},
		{"a copy leads although another node holds a later one", "newest-wins", "power-off target=first", []Edit{
			{"internal/ha/newest/rule.go", "return a.After(other.Position) &&", "return false && a.After(other.Position) &&"},
		}},
		{"the copies of one term count as equal", "newest-wins", "power-off target=first", []Edit{
			{"internal/ha/newest/position.go", "return p.Written > other.Offset", "return false"},
		}},
		{"the replica with the newest copy is never made eligible", "resumable", "power-off target=first", []Edit{
			{"agent/converge/eligibility.go", "case mayLead(g, in):", "case false && mayLead(g, in):"},
		}},
		{"promote_after promotes a replica that is known to be outdated", "unattended", InCluster, []Edit{
			{"coordinator/assess/promotion.go", "func (v *view) witnessAgainst(r, master *member) string {",
				"func (v *view) witnessAgainst(r, master *member) string {\n\tif r != nil {\n\t\treturn \"\"\n\t}"},
		}},
		{"a proxy writes to a cluster master that is not confirmed", "unattended", InCluster, []Edit{
			{"proxy/relay/lease.go", "return r.is(writes|publishes) &&", "return false && r.is(writes|publishes) &&"},
		}},
		{"a master of a cluster starts again without a look at its data or its replicas", "no-empty-master", InCluster, []Edit{
			{"internal/ha/topology/cluster/fence.go", "asOwner(c, v)", `fence.Start("as-it-was", fleet.Addr{}, "the fence is skipped")`},
		}},
		{"the election overwrites, and is repeated without a look after a lost answer", "one-election", "consul-answers-lost target=self", []Edit{
			{"coordinator/write.go", "consul.Create(t.keys.Group(g.Name), b), consul.Create(t.keys.Secret(g.Name), sealed)", "consul.Set(t.keys.Group(g.Name), b), consul.Set(t.keys.Secret(g.Name), sealed)"},
			{"coordinator/write.go", "ops = append(ops, consul.Create(t.keys.Control(), b))", "ops = append(ops, consul.Set(t.keys.Control(), b))"},
			{"coordinator/lead.go", "t.writeInDoubt, wait = true, retryDelay", "wait = retryDelay"},
		}},
		{"a cut-off master keeps acknowledging writes", "cut-off-master", "isolate", []Edit{
			{"agent/evidence/isolation.go", "overdue := s.armed &&", "overdue := false && s.armed &&"},
		}},
		{"a master is paused while it awaits a confirmation", "needless-pause", "", []Edit{
			{"agent/evidence/isolation.go", "isolated := overdue && s.rounds >= minRounds", "isolated := overdue || s.rounds > 0"},
		}},
		{"a proxy opens a new master without the wait for the fence", "proxy-fence", InProxies, []Edit{
			{"proxy/routing/routing.go", "!harmless && waited < Fence", "!harmless && waited < 0"},
		}},
		{"a proxy renews its lease on a master that the sentinels doubt", "proxy-fence", InProxies, []Edit{
			{"proxy/routing/lapse.go", "return s.doubtedFor() == 0 }", "return true }"},
		}},
		{"a proxy leaves to the kernel what it has not delivered", "proxy-lease, proxy-fence", InProxies, []Edit{
			{"proxy/relay/link.go", "l.socket.Abort()", "l.socket.Close()"},
		}},
		{"a proxy sends again what is in doubt", "proxy-once", InProxies, []Edit{
			{"proxy/relay/reply.go", "case !written ||", "case true || !written ||"},
		}},
		{"a proxy says of what is in doubt that it was not sent", "proxy-refused", InProxies, []Edit{
			{"proxy/relay/reply.go", "s.fail(r, []byte(inDoubt))", `s.fail(r, s.relay.unsentError(""))`},
		}},
	}, inSynchronous()...)
}
