package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// settingsTurnTimeout limits how long a settings change waits for earlier servers.
const settingsTurnTimeout = 15 * time.Second

// Servers returns the current goals of the group's servers on a node. Only a cluster can have
// several.
func Servers(state fleet.State, rec fleet.Group, node string) (out []fleet.InstanceGoal) {
	for _, inst := range state.Goals[node].Instances {
		if inst.GroupID == rec.ID && inst.Group == rec.Name && inst.Kind == fleet.KindRedis && inst.Assigned == fleet.Running {
			out = append(out, inst)
		}
	}
	return out
}

// Server returns the first of Servers, or nil. A rollout updates all of a node's servers together.
func Server(state fleet.State, rec fleet.Group, node string) *fleet.InstanceGoal {
	if all := Servers(state, rec, node); len(all) > 0 {
		return &all[0]
	}
	return nil
}

// currentServerGoal returns a server's current goal. For a new server it returns another on the node, whose
// rollout turn it shares.
func currentServerGoal(state fleet.State, rec fleet.Group, node string, id fleet.InstanceID) *fleet.InstanceGoal {
	all := Servers(state, rec, node)
	if len(all) == 0 {
		return nil
	}
	return &all[max(0, slices.IndexFunc(all, func(i fleet.InstanceGoal) bool { return i.ID == id }))]
}

// withSettings sets a server's directives and their change number. During a change, a server keeps
// its current directives until its turn.
func withSettings(inst *fleet.InstanceGoal, state fleet.State, g fleet.GroupSpec, rec fleet.Group, node string) {
	s, stands := rec.Settings, currentServerGoal(state, rec, node, inst.ID)
	inst.Measure = state.NeedsMeasurements(rec)
	inst.ModulesChange = s != nil && s.Rolling != nil && s.Rolling.Modules
	if stands != nil {
		inst.Config = stands.Config
		inst.Settings = stands.Settings
		inst.Restart = stands.Restart
		inst.Unset = stands.Unset
		if inst.ModulesChange {
			inst.AwaitsModules = awaitsModules(state, rec, *stands)
		}
	}
	if s == nil {
		inst.Config = g.WithDurability()
		if inst.Restart > 0 { // the record of its rollout was lost
			inst.Unset = unset(*stands, inst.Config)
		}
		return
	}
	if stands != nil && stands.Settings > s.Change { // the record of its rollout was lost
		inst.Config, inst.Unset = s.Config, unset(*stands, s.Config)
		return
	}
	if stands != nil && stands.Settings < s.Change {
		if s.Rolling == nil && !mayGetSettings(state, rec, node, *stands) {
			return
		}
		if s.Rolling != nil && !slices.Contains(s.Rolling.Given, node) && !needsRolloutNow(state, rec, node, *stands) {
			withRepairs(inst, *s)
			return
		}
		if s.Rolling != nil && (Restarts(*s, *stands) || HasSkipped(state, node, stands.ID)) {
			inst.Restart, inst.Unset = s.Change, unset(*stands, s.Config)
		}
	}
	inst.Config, inst.Settings = s.Config, s.Change
}

// Restarts reports whether the rollout in s restarts the server with goal stands.
func Restarts(s fleet.Settings, stands fleet.InstanceGoal) bool {
	return s.Rolling.Again || !stands.Config.Equal(s.Config) || Upgrades(s, stands)
}

// unset returns the directives that earlier goals may have left in a server's file and that next
// lacks.
func unset(stands fleet.InstanceGoal, next fleet.Directives) []string {
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(stands.Config.Names(), stands.Unset))))
	return slices.DeleteFunc(names, func(name string) bool { return len(next[name]) > 0 })
}

// mayGetSettings reports whether a server may get changed settings now. A larger maxmemory goes to the
// replicas first and a smaller one to the master, so that a promoted replica always has enough
// memory for the data.
func mayGetSettings(state fleet.State, rec fleet.Group, node string, inst fleet.InstanceGoal) bool {
	if state.Now.Sub(state.Operations[rec.Settings.Request].Since) > settingsTurnTimeout {
		return true
	}
	first := isMaster(state, node, inst) == rec.Settings.MasterFirst
	if first {
		return true
	}
	for _, other := range nodes(state.Goals) {
		for _, i := range state.Goals[other].Instances {
			if i.GroupID != rec.ID || i.Kind != fleet.KindRedis || i.Assigned != fleet.Running || isMaster(state, other, i) != rec.Settings.MasterFirst {
				continue
			}
			if !Took(state, other, i.ID, rec.Settings.Change) {
				return false
			}
		}
	}
	return true
}

// Took reports whether the server has applied or rejected a change, or is not known to be running
// and gets it at its next start.
func Took(state fleet.State, node string, id fleet.InstanceID, change int) bool {
	rep := health.Observe(state, node, id).Running()
	return rep == nil || rep.Redis == nil || rep.Redis.Settings >= change
}

// NextSettings returns the group's next settings change number. It exceeds those in all goals and
// reports, so that no server treats it as applied.
func NextSettings(state fleet.State, rec fleet.Group) int {
	n := 0
	if rec.Settings != nil {
		n = rec.Settings.Change
	}
	for _, goal := range state.Goals {
		for _, i := range goal.Instances {
			if i.GroupID == rec.ID {
				n = max(n, i.Settings)
			}
		}
	}
	for _, r := range state.Reports {
		for _, i := range r.Report.Instances {
			if i.GroupID == rec.ID && i.Redis != nil {
				n = max(n, i.Redis.Settings)
			}
		}
	}
	return n + 1
}

// repairedBy returns the directives that can repair a check without a restart.
func repairedBy(check string) []string {
	switch check {
	case assess.CheckWritable, assess.CheckInstances:
		return []string{"maxmemory", "maxmemory-policy", "maxclients"}
	case assess.CheckPersistence:
		return []string{"save", "stop-writes-on-bgsave-error"}
	case assess.CheckLinks, assess.CheckOffsets:
		return []string{"client-output-buffer-limit", "repl-backlog-size", "repl-timeout"}
	}
	return nil
}

// withRepairs gives a server that waits for its turn in a rollout the new directives that can repair a failed check,
// because the rollout may wait for that check. They get the change number that the rollout has left unused.
func withRepairs(inst *fleet.InstanceGoal, s fleet.Settings) {
	evicts := redisconf.LessMemory(inst.Config.Value("maxmemory"), s.Config.Value("maxmemory"))
	repairs := func(name string, _ []string) bool {
		name = redisconf.Canonical(name)
		return (name != "maxmemory" || !evicts) &&
			slices.ContainsFunc(s.Rolling.Failed, func(check string) bool { return slices.Contains(repairedBy(check), name) })
	}
	config := fleet.Directives{}
	maps.Copy(config, inst.Config)
	maps.DeleteFunc(config, repairs)
	for name, values := range s.Config {
		if repairs(name, values) {
			config[name] = values
		}
	}
	if !config.Equal(inst.Config) {
		inst.Config, inst.Settings = config, s.Change-1
	}
}
