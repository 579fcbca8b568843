package plan

import (
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// turnWithin bounds how long changed settings wait for the servers before: an agent of an
// older release takes none while its server runs.
const turnWithin = 15 * time.Second

// Servers are the goals that stand for the group's servers on a node: one at most, but in a cluster.
func Servers(w fleet.World, rec fleet.Group, node string) (out []fleet.InstanceGoal) {
	for _, inst := range w.Goals[node].Instances {
		if inst.GroupID == rec.ID && inst.Group == rec.Name && inst.Kind == fleet.KindRedis && inst.Assigned == fleet.Running {
			out = append(out, inst)
		}
	}
	return out
}

// Server is the first of them; nil where the node is to run none. A rollout brings all of them the same at once.
func Server(w fleet.World, rec fleet.Group, node string) *fleet.InstanceGoal {
	if all := Servers(w, rec, node); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// standsFor is a server's own goal. One that is new goes by another on its node, whose turn in a rollout it shares.
func standsFor(w fleet.World, rec fleet.Group, node string, id fleet.InstanceID) *fleet.InstanceGoal {
	all := Servers(w, rec, node)
	if len(all) == 0 {
		return nil
	}
	return &all[max(0, slices.IndexFunc(all, func(i fleet.InstanceGoal) bool { return i.ID == id }))]
}

// withSettings gives a server on a node its directives, and the change that they come
// from. While a change is on its way a server whose turn has not come keeps what its goal
// says.
func withSettings(inst *fleet.InstanceGoal, w fleet.World, g fleet.GroupSpec, rec fleet.Group, node string) {
	s, stands := rec.Settings, standsFor(w, rec, node, inst.ID)
	inst.Measure = w.Measures(rec)
	if stands != nil {
		inst.Config, inst.Settings, inst.Restart, inst.Unset = stands.Config, stands.Settings, stands.Restart, stands.Unset
	}
	if s == nil {
		if inst.Config = g.WithDurability(); inst.Restart > 0 { // the record of its rollout was lost
			inst.Unset = unset(*stands, inst.Config)
		}
		return
	}
	if stands != nil && stands.Settings > s.Change { // the record of its rollout was lost
		inst.Config, inst.Unset = s.Config, unset(*stands, s.Config)
		return
	}
	if stands != nil && stands.Settings < s.Change {
		if s.Rolling == nil && !turn(w, rec, node, *stands) || s.Rolling != nil && !slices.Contains(s.Rolling.Given, node) {
			return
		}
		if s.Rolling != nil && Restarts(*s, *stands) {
			inst.Restart, inst.Unset = s.Change, unset(*stands, s.Config)
		}
	}
	inst.Config, inst.Settings = s.Config, s.Change
}

// Restarts: a rollout starts the server anew that has this goal.
func Restarts(s fleet.Settings, stands fleet.InstanceGoal) bool {
	return s.Rolling.Again || !stands.Config.Alike(s.Config) || Upgrades(s, stands)
}

// unset are the directives that a server's file can have from its goals, and that it is not to have.
func unset(stands fleet.InstanceGoal, next fleet.Directives) []string {
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(stands.Config.Names(), stands.Unset))))
	return slices.DeleteFunc(names, func(name string) bool { return len(next[name]) > 0 })
}

// turn tells whether a server may get changed settings now. A larger maxmemory goes to the
// replicas first and a smaller one to the master, so that no server which could be promoted
// meanwhile has less room than the data takes.
func turn(w fleet.World, rec fleet.Group, node string, inst fleet.InstanceGoal) bool {
	if w.Now.Sub(w.Requests[rec.Settings.Request].Since) > turnWithin {
		return true
	}
	first := isMaster(w, node, inst) == rec.Settings.MasterFirst
	if first {
		return true
	}
	for _, other := range nodes(w.Goals) {
		for _, i := range w.Goals[other].Instances {
			if i.GroupID != rec.ID || i.Kind != fleet.KindRedis || i.Assigned != fleet.Running || isMaster(w, other, i) != rec.Settings.MasterFirst {
				continue
			}
			if !Took(w, other, i.ID, rec.Settings.Change) {
				return false
			}
		}
	}
	return true
}

// Took: the server has the settings of a change, or has refused them, or does not run, as far as
// is known: then it gets them with its next start.
func Took(w fleet.World, node string, id fleet.InstanceID, change int) bool {
	r := w.Reports[node]
	rep := r.Report.Instance(id)
	return !r.Alive || w.Silence(node) != "" || rep == nil || rep.State != fleet.Running || rep.Redis == nil || rep.Redis.Settings >= change
}

// NextSettings is the number of the next change of a group's directives: above all that
// any goal or report names, so that no server takes it for one that it has.
func NextSettings(w fleet.World, rec fleet.Group) int {
	n := 0
	if rec.Settings != nil {
		n = rec.Settings.Change
	}
	for _, goal := range w.Goals {
		for _, i := range goal.Instances {
			if i.GroupID == rec.ID {
				n = max(n, i.Settings)
			}
		}
	}
	for _, r := range w.Reports {
		for _, i := range r.Report.Instances {
			if i.GroupID == rec.ID && i.Redis != nil {
				n = max(n, i.Redis.Settings)
			}
		}
	}
	return n + 1
}
