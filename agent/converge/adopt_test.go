package converge

import (
	"strings"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestAdopted checks that an adopted instance is moved only once it is down. Until then, the only
// step is to override its old unit.
func TestAdopted(t *testing.T) {
	up, down := fleet.UnitStatus{State: fleet.UnitActive, PID: 7}, fleet.UnitStatus{State: fleet.UnitInactive}
	failed, starting := fleet.UnitStatus{State: fleet.UnitFailed}, fleet.UnitStatus{State: fleet.UnitActivating}
	serves := &Redis{Role: fleet.RoleMaster, RewriteDue: true, ProbeSeen: "x"}
	for name, tc := range map[string]struct {
		unit     fleet.UnitStatus
		redis    *Redis
		origin   *Origin
		moved    bool
		removed  bool
		retired  bool
		assigned fleet.InstanceState
		want     Kind
		message  string
	}{
		"runs":                       {unit: up, redis: serves, origin: &Origin{Unit: up}, want: GiveWay},
		"runs and gives way":         {unit: up, redis: serves, origin: &Origin{Unit: up, GivesWay: true}},
		"gives no answer":            {unit: up, origin: &Origin{Unit: up}, message: "left unchanged"},
		"is down before it gave way": {unit: down, origin: &Origin{Unit: down}, want: GiveWay},
		"is down":                    {unit: down, origin: &Origin{Unit: down, GivesWay: true}, want: Move, message: "is down"},
		"crashed":                    {unit: failed, origin: &Origin{Unit: failed, GivesWay: true}, want: Move, message: "is down"},
		"systemd is at it":           {unit: starting, origin: &Origin{Unit: starting, GivesWay: true}, message: "systemd is starting"},
		"an old start is under way":  {unit: starting, origin: &Origin{Unit: starting}, message: "systemd is starting"},
		"no systemd, and no answer":  {unit: up, message: "systemd is not available"},
		"no systemd":                 {unit: up, redis: serves, message: "systemd is not available"},
		"its node leaves the group":  {unit: up, redis: serves, origin: &Origin{Unit: up, GivesWay: true}, assigned: fleet.Absent, message: "restart that unit first"},
		"moved":                      {unit: up, redis: &Redis{Role: fleet.RoleMaster}, origin: &Origin{Unit: down, GivesWay: true}, moved: true, want: MaskOrigin},
		"moved, the old one starts":  {unit: up, redis: &Redis{Role: fleet.RoleMaster}, origin: &Origin{Unit: starting, GivesWay: true}, moved: true},
		"moved, its group removed":   {unit: up, redis: &Redis{Role: fleet.RoleMaster}, moved: true, removed: true, assigned: fleet.Held, want: Retire},
		"the same, and it is down":   {unit: down, moved: true, removed: true, retired: true, assigned: fleet.Held, want: Release},
		"runs, and its unit is gone": {unit: up, redis: serves, origin: &Origin{Unit: up, Missing: true}},
		"its unit is gone":           {unit: down, origin: &Origin{Unit: down, Missing: true}, message: "redfleet takeover redis-main-6379"},
		"moved, the old unit gone":   {unit: up, redis: &Redis{Role: fleet.RoleMaster}, origin: &Origin{Unit: down, Missing: true}, moved: true},
		"moved and masked":           {unit: up, redis: &Redis{Role: fleet.RoleMaster}, origin: &Origin{Unit: down, Masked: true}, moved: true},
	} {
		t.Run(name, func(t *testing.T) {
			g := fleet.InstanceGoal{ID: "redis-main-6379", Group: "main", GroupID: "g", Kind: fleet.KindRedis, Topology: fleet.Sentinel, Assigned: fleet.Running,
				Adopted: &fleet.Origin{Unit: "redis-server.service"}, Removed: tc.removed}
			if tc.assigned != "" {
				g.Assigned = tc.assigned
			}
			in := Instance{Identity: "g", Unit: tc.unit, Redis: tc.redis, Origin: tc.origin, Memory: Memory{Started: true, Moved: tc.moved, Retired: tc.retired}}
			out := Plan(fleet.Goal{Instances: []fleet.InstanceGoal{g}}, Facts{Instances: map[fleet.InstanceID]Instance{g.ID: in}})
			var got Kind
			if len(out.Steps) > 0 {
				got = out.Steps[0].Kind
			}
			if len(out.Steps) > 1 || got != tc.want || !strings.Contains(out.Reasons[g.ID], tc.message) || tc.message == "" && out.Reasons[g.ID] != "" {
				t.Errorf("steps %+v, reasons %q; want %q and %q", out.Steps, out.Reasons, tc.want, tc.message)
			}
		})
	}
}

func TestChangesBeforeTheMove(t *testing.T) {
	replica, master := &Redis{Role: fleet.RoleReplica, LinkUp: true}, &Redis{Role: fleet.RoleMaster}
	peer := fleet.Member{Addr: fleet.Addr{Host: "n2"}, ID: "peer"}
	for name, tc := range map[string]struct {
		restart  int
		redis    *Redis
		sentinel *Sentinel
		stopping bool
		want     Kind
	}{
		"live settings":                      {redis: master, want: SetConfig},
		"a replica's turn":                   {restart: 1, redis: replica, want: Restart},
		"which has begun":                    {restart: 1, redis: replica, stopping: true},
		"a master waits for its switchover":  {restart: 1, redis: master},
		"a sentinel's turn":                  {restart: 1, sentinel: &Sentinel{Reached: map[string]bool{"peer": true}}, want: Restart},
		"a sentinel that cannot be spared":   {restart: 1, sentinel: &Sentinel{}},
		"a sentinel whose turn has not come": {sentinel: &Sentinel{Reached: map[string]bool{"peer": true}}},
	} {
		g := fleet.InstanceGoal{ID: "main", GroupID: "g", Kind: fleet.KindRedis, Topology: fleet.Sentinel, Assigned: fleet.Running,
			Adopted: &fleet.Origin{Unit: "old.service"}, Settings: 1, Restart: tc.restart, Sentinels: []fleet.Member{peer}}
		if tc.sentinel != nil {
			g.Kind = fleet.KindSentinel
		}
		unit := fleet.UnitStatus{State: fleet.UnitActive, PID: 7, Stopping: tc.stopping}
		in := Instance{Identity: "g", Unit: unit, Redis: tc.redis, Sentinel: tc.sentinel, Origin: &Origin{Unit: unit, GivesWay: true},
			Memory: Memory{Started: true}}
		var got Kind
		for _, s := range Plan(fleet.Goal{Instances: []fleet.InstanceGoal{g}}, Facts{Instances: map[fleet.InstanceID]Instance{g.ID: in}}).Steps {
			got += s.Kind
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// TestPriorityBeforeTheMove checks that a replica under its original unit is ineligible while it lacks writes.
func TestPriorityBeforeTheMove(t *testing.T) {
	caughtUp := func(in *Instance) { in.Memory.RaisePriority, in.Redis.Priority, in.Redis.CaughtUp = true, 0, true }
	for name, tc := range map[string]struct {
		edit func(*Instance)
		want []Kind
	}{
		"it is in sync":          {func(*Instance) {}, nil},
		"it has skipped a write": {func(in *Instance) { in.Redis.Skipped = true }, []Kind{LowerPriority}},
		"another copy is newer":  {func(in *Instance) { in.Copies = copies(5, -1, 6) }, []Kind{LowerPriority}},
		"it has caught up again": {caughtUp, []Kind{RaisePriority}},
	} {
		s := situationOf(fleet.KindRedis).running()
		s.g.Adopted, s.in.Origin = &fleet.Origin{Unit: "old.service"}, &Origin{GivesWay: true}
		s.in.Redis = &Redis{Role: fleet.RoleReplica, LinkUp: true, Priority: defaultPriority}
		tc.edit(&s.in)
		s.wantSteps(t, name, tc.want...)
	}
}
