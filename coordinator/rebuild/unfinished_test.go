package rebuild

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

func TestUnfinished(t *testing.T) {
	t.Parallel()
	type list = []fleet.InstanceGoal
	for name, tc := range map[string]struct {
		instances list
		want      string
	}{
		"nothing":                   {list{{Settings: 1, Restart: 1}, {Settings: 1, Restart: 1}}, ""},
		"only a sentinel is left":   {list{{Removed: true}, {Kind: fleet.KindSentinel}}, "its removal is unfinished"},
		"a cluster's removal":       {list{{Removed: true, Cluster: &fleet.ClusterGoal{}}, withLayout(0)}, "its removal is unfinished"},
		"an instance left normally": {list{{Removed: true, Cluster: &fleet.ClusterGoal{Left: true}}, withLayout(0)}, ""},
		"a restart is missing":      {list{{}, {Settings: 1, Restart: 1}}, "a rollout is unfinished"},
		"a rollout still measures":  {list{{Measure: true}}, "a rollout is unfinished"},
		"settings differ":           {list{{}, {Settings: 1}}, "a settings change is unfinished"},
		"joining":                   {list{{Joining: &fleet.Joining{}}}, "new members were joining"},
		"TLS prepared":              {list{{TLS: fleet.TLSMode{Stage: fleet.TLSPrepared}}}, "a TLS change stopped at stage " + string(fleet.TLSPrepared)},
		"TLS ready":                 {list{{TLS: fleet.TLSMode{Stage: fleet.TLSReady}}}, "a TLS change stopped at stage " + string(fleet.TLSReady)},
		"a changed layout":          {list{withLayout(1)}, "slots may have been moving"},
	} {
		for n := range tc.instances {
			i := &tc.instances[n]
			i.Group, i.GroupID, i.Assigned = "g", "G", fleet.Running
			if i.Kind == "" {
				i.Kind = fleet.KindRedis
			}
			if i.Removed {
				i.Assigned = fleet.Held
			}
		}
		var got []string
		for _, line := range unfinished("g", []fleet.Goal{{Instances: tc.instances}}) {
			what, _, _ := strings.Cut(line, ":")
			got = append(got, what)
		}
		if strings.Join(got, "; ") != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestPartialSettings(t *testing.T) {
	for name, tc := range map[string]struct {
		servers []fleet.InstanceGoal
		want    int
	}{
		"no servers":               {nil, 0},
		"complete":                 {[]fleet.InstanceGoal{{Settings: 2}, {Settings: 2}}, 0},
		"partial":                  {[]fleet.InstanceGoal{{Settings: 1}, {Settings: 2}}, 2},
		"partial, after a rollout": {[]fleet.InstanceGoal{{Settings: 1, Restart: 1}, {Settings: 2, Restart: 1}}, 2},
		"a partial rollout":        {[]fleet.InstanceGoal{{Settings: 1}, {Settings: 2, Restart: 2}}, 0},
	} {
		if got := partialSettings(tc.servers); (got == nil) != (tc.want == 0) || got != nil && got.Change != tc.want {
			t.Errorf("%s: %+v, want change %d", name, got, tc.want)
		}
	}
}
