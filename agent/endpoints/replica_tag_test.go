package endpoints

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/agent/converge"
	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

func TestReplicaTag(t *testing.T) {
	sentinels := []fleet.Member{{Addr: fleet.Addr{Port: 26379}}}
	for name, c := range map[string]struct {
		// after is the time since a poll that found the replica in sync.
		after                        time.Duration
		info                         redis.Info
		awaitsData, noMaster, static bool
		tagged                       bool
	}{
		"in sync":                    {after: time.Hour, info: redis.Info{LinkUp: true}, tagged: true},
		"before its first sync":      {awaitsData: true},
		"silent for 29 s":            {after: 29 * time.Second, info: redis.Info{LinkUp: true, LinkIdle: 29 * time.Second}, tagged: true},
		"silent for 30 s":            {after: 30 * time.Second, info: redis.Info{LinkUp: true, LinkIdle: 30 * time.Second}},
		"its link has just expired":  {after: 61 * time.Second, info: redis.Info{LinkDownFor: time.Second}},
		"the group has no master":    {after: time.Hour, noMaster: true, tagged: true},
		"the group has no sentinels": {after: time.Hour, static: true, tagged: true},
	} {
		g := fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", Kind: fleet.KindRedis, Assigned: fleet.Running}
		if !c.static {
			g.Sentinels = sentinels
		}
		var r RoleChecks
		tags := func(at time.Duration, info redis.Info) []string {
			info.Role = fleet.RoleReplica
			facts := converge.Instance{Identity: "id", SinceBoot: at, Memory: converge.Memory{AwaitsData: c.awaitsData}}
			return r.Services(&fleet.Goal{Instances: []fleet.InstanceGoal{g}}, map[fleet.InstanceID]observe.Seen{
				g.ID:                  {Info: &info, Facts: facts},
				"sentinel-main-26379": {Facts: converge.Instance{Sentinel: &converge.Sentinel{Replaces: c.noMaster && at > 0}}},
			}, nil)[0].Tags
		}
		tags(0, redis.Info{LinkUp: true})
		if got := tags(c.after, c.info); len(got) == 1 != c.tagged {
			t.Errorf("%s: the tags are %v", name, got)
		}
	}
}
