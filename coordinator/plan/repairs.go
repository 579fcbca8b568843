package plan

import (
	"maps"
	"slices"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
)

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
