package coordinator

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/rotation"
	"github.com/redfleet/redfleet/coordinator/rebuild"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

const (
	// offerTimeout is how long nothing is written after a restore of Consul, so that the agents' offers are merged together.
	offerTimeout = 3 * time.Second
	// reportTimeout bounds the wait for agents that have not noticed the restore: each renews its session within that time.
	reportTimeout = 45 * time.Second
)

// restoreState is what a term knows about a restore of Consul.
type restoreState struct {
	// since is the local time when the restore was detected, or zero.
	since time.Time
	// renewed is the horizon's restored index for which goals were last renewed, and renewedAt is when.
	renewed   uint64
	renewedAt time.Time
	// waiting is set while nothing is written.
	waiting bool
	// undecided are the reasons that were last recorded, by node.
	undecided map[string]string
}

// divergedNodes returns the live nodes whose reports show a goal that Consul lacks.
func divergedNodes(state fleet.State) (nodes []string) {
	for node, r := range state.Reports {
		if r.Alive && (r.Report.ProblemCode() == fleet.CodeGoalDiverged || r.Report.Epoch > state.Goals[node].Epoch) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// pendingOffers returns the offers whose goals Consul lacks, and the keys of all others.
func (t *term) pendingOffers(entries []consul.Entry, state fleet.State) (pending map[string]fleet.Recovery, obsolete []string) {
	pending = map[string]fleet.Recovery{}
	for _, e := range entries {
		if !strings.HasPrefix(e.Key, t.keys.Recoveries()) {
			continue
		}
		node := fleet.Base(e.Key)
		offer, err := records.Decode[fleet.Recovery](e.Key, e.Value)
		if err == nil && offer.Diverged && offer.Goal.Node == node && offer.Goal.FleetID == state.Control.FleetID && state.Goals[node].Omits(offer.Goal) &&
			state.Reports[node].Report.Epoch <= offer.Goal.Epoch { // otherwise the node has discarded that goal
			pending[node] = offer
		} else {
			obsolete = append(obsolete, e.Key)
		}
	}
	return pending, obsolete
}

// removeObsoleteOffers deletes obsolete offers, which would be stale at the next recovery. Without a
// control record, it keeps them for `redfleet recover` (hazard K5).
func (t *term) removeObsoleteOffers(ctx context.Context, entries []consul.Entry, state fleet.State) error {
	if state.Control == nil {
		return nil
	}
	_, obsolete := t.pendingOffers(entries, state)
	var ops []consul.Op
	for _, key := range obsolete[:min(len(obsolete), opsPerTxn/2)] {
		ops = append(ops, consul.CheckIndex(key, consul.IndexOf(entries, key)), consul.Delete(key))
	}
	if len(ops) == 0 {
		return nil
	}
	return t.writeLabeled(ctx, LabelOffered, ops)
}

// mergeOffers recovers from the agents what a restored Consul has lost. While it returns true, the
// records are outdated and must not be used for plans or operations.
func (t *term) mergeOffers(ctx context.Context, entries []consul.Entry, state fleet.State) (outdated bool, err error) {
	r := &t.restore
	r.waiting = false
	if state.Control == nil {
		return false, nil
	}
	offers, _ := t.pendingOffers(entries, state)
	noticed := t.epochs.unrecorded
	switch evidence := len(offers)+len(divergedNodes(state)) > 0; {
	case noticed, evidence && r.since.IsZero():
		if wrote, err := t.writeMerge(ctx, entries, state, rebuild.PauseRemovals(state)); wrote || err != nil {
			return true, err
		}
		r.since, t.epochs.unrecorded = t.now(), false
		err = t.events.record(ctx, []fleet.Event{{At: state.Now, What: "Consul was restored from an older snapshot",
			Why: "newer changes to groups are recovered from the agents. Operations that were requested after the snapshot are lost: repeat those that had not finished"}})
	case !evidence && t.now().Sub(r.since) >= offerTimeout:
		r.since, r.undecided = time.Time{}, nil
		return false, nil
	}
	r.waiting = t.awaitsOffers(state, offers)
	if r.waiting || err != nil {
		return true, err
	}
	step := t.nextMerge(state, offers)
	if wrote, err := t.writeMerge(ctx, entries, state, step); wrote || err != nil {
		return true, err
	}
	var events []fleet.Event
	for _, node := range slices.Sorted(maps.Keys(step.Undecided)) {
		if why := step.Undecided[node]; why != r.undecided[node] {
			events = append(events, fleet.Event{At: state.Now, Node: node, What: node + " keeps its goal from before Consul was restored, and accepts no new one", Why: why})
		}
	}
	r.undecided = step.Undecided
	return false, t.events.record(ctx, events)
}

// awaitsOffers reports whether more offers are to be expected soon.
func (t *term) awaitsOffers(state fleet.State, offers map[string]fleet.Recovery) bool {
	waited, all := t.now().Sub(t.restore.since), len(offers) > 0
	silent := false
	for node, r := range state.Reports {
		if _, offered := offers[node]; !offered && r.Alive && state.WhyUnresponsive(node) == "" {
			all = false
			silent = silent || r.Index <= t.epochs.restored && sharesDroppedGroup(state, node, offers)
		}
	}
	return !all && waited < offerTimeout || silent && waited < reportTimeout
}

// sharesDroppedGroup reports whether node is in a group that an offering node has dropped since the
// snapshot. Only a current report from node shows whether the group was removed.
func sharesDroppedGroup(state fleet.State, node string, offers map[string]fleet.Recovery) bool {
	for other, offer := range offers {
		for _, had := range state.Goals[other].Instances {
			ofGroup := func(i fleet.InstanceGoal) bool { return i.GroupID == had.GroupID && !i.Removed }
			if ofGroup(had) && !slices.ContainsFunc(offer.Goal.Instances, ofGroup) && slices.ContainsFunc(state.Goals[node].Instances, ofGroup) {
				return true
			}
		}
	}
	return false
}

// nextMerge computes the next merge step from validly signed offers only, so that an agent's token
// cannot change a group.
func (t *term) nextMerge(state fleet.State, offers map[string]fleet.Recovery) rebuild.Step {
	secrets, forged := &secretStore{t: t}, map[string]string{}
	for node, offer := range offers {
		signed := func(recipient string) bool {
			return t.key.Signed(recipient, fleet.SignedGoal, offer.Goal.Content(), offer.Goal.Signature)
		}
		if !slices.ContainsFunc(t.key.Recipients(), signed) {
			forged[node] = "that goal is not signed with a key that this coordinator has. " + rebuild.DiscardGoal
			delete(offers, node)
			continue
		}
		offer.Secrets = slices.DeleteFunc(offer.Secrets, func(s fleet.Secret) bool {
			member := slices.ContainsFunc(offer.Goal.Instances, func(i fleet.InstanceGoal) bool { return i.GroupID == s.GroupID && i.Assigned == fleet.Running })
			_, err := secrets.Reseal(s, s.Recipient)
			return !member || err != nil || (len(s.KeyNodes) > 0 || rotation.AnyOwnKey(state)) && !secrets.Signed(s)
		})
		offers[node] = offer
	}
	state.Reports = maps.Clone(state.Reports)
	for node, r := range state.Reports {
		r.Alive = r.Alive && r.Index > t.epochs.restored && forged[node] == ""
		state.Reports[node] = r
	}
	step := rebuild.Merge(t.epochs.applyTo(state), offers, t.newID)
	maps.Copy(forged, step.Undecided)
	step.Undecided = forged
	return step
}

// writeMerge writes a step's records with check-and-set.
func (t *term) writeMerge(ctx context.Context, entries []consul.Entry, state fleet.State, step rebuild.Step) (wrote bool, err error) {
	for _, s := range step.Secrets {
		if s.TLS != nil {
			step.Groups[0].Certified, _ = (&secretStore{t: t, state: state}).Summary(s)
		}
	}
	changed := map[string]any{}
	for _, g := range step.Goals {
		changed[t.keys.Goal(g.Node)] = t.signGoal(state, g)
	}
	for _, g := range step.Groups {
		changed[t.keys.Group(g.Name)] = g
	}
	for _, s := range step.Secrets {
		changed[t.keys.Secret(s.Group)] = s
	}
	for _, op := range step.Operations {
		changed[t.keys.Operation(op.ID)] = op
	}
	ops, err := t.mergedSpecOps(entries, step.Spec)
	if err != nil {
		return false, err
	}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		value, err := records.Encode(changed[key])
		if err != nil {
			return false, err
		}
		ops = append(ops, consul.CAS(key, value, consul.IndexOf(entries, key)))
	}
	for _, name := range step.Remove {
		ops = append(ops, t.deleteGroupOps(name)...)
	}
	if len(ops) == 0 {
		return false, nil
	}
	if len(step.Goals) > 0 { // the remaining ones follow in the next pass
		ops = batches(ops)[0]
	}
	events, err := t.events.eventOps(step.Events)
	if err == nil {
		err = t.writeLabeled(ctx, LabelOffered, slices.Concat(ops, events, []consul.Op{consul.CheckIndex(t.keys.Control(), t.controlIndex)}))
	}
	if err == nil {
		t.events.logEvents(step.Events)
	}
	return true, err
}

func (t *term) mergedSpecOps(entries []consul.Entry, spec *fleet.SpecRecord) ([]consul.Op, error) {
	if spec == nil {
		return nil, nil
	}
	stored, err := records.SpecOf(t.fleet, entries)
	if err != nil {
		return nil, err
	}
	spec.Spec.Fleet.Name = t.fleet
	c, err := stored.Change(*spec, t.newID())
	return append(c.Parts, c.Commit), err
}

// signGoal returns the goal with its signature.
func (t *term) signGoal(state fleet.State, g fleet.Goal) fleet.Goal {
	g.Signature = t.keyOf(state).Sign(fleet.SignedGoal, g.Content())
	return g
}

// unreportedNodes returns, once per restore or recovery, the nodes that must report before secrets
// change or groups form. Unprompted, they would wait for their next heartbeat.
func (t *term) unreportedNodes(state fleet.State) []string {
	if t.restore.renewed == t.epochs.restored {
		return nil
	}
	return t.outdatedReports(state)
}

// awaitsReports reports whether reports from the snapshot are about to be replaced. Mixed with
// current reports, they can show a false outage.
func (t *term) awaitsReports(state fleet.State) bool {
	return t.now().Sub(t.restore.renewedAt) < offerTimeout && len(t.outdatedReports(state)) > 0
}

func (t *term) outdatedReports(state fleet.State) (nodes []string) {
	for node, r := range state.Reports {
		if r.Alive && r.Index <= t.epochs.restored {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
