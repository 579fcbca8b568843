package events

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/agent/observe"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

// TestCameShort checks that a master with fewer keys than its replica had is reported, allowing for
// expiry.
func TestCameShort(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		role     fleet.Role
		had, has int64
		want     bool
	}{
		"a third is gone":   {fleet.RoleMaster, 30000, 20000, true},
		"all is there":      {fleet.RoleMaster, 30000, 30000, false},
		"some have expired": {fleet.RoleMaster, 30000, 29700, false},
		"one more":          {fleet.RoleMaster, 30000, 29699, true},
		"a few keys":        {fleet.RoleMaster, 3, 2, true},
		"no peer was there": {fleet.RoleMaster, 0, 0, false},
		"it follows by now": {fleet.RoleReplica, 30000, 0, false},
	} {
		s := observe.Seen{Info: &redis.Info{Role: c.role, Keys: c.has}}
		s.Facts.Memory.Beside.Keys = c.had
		if e, short := KeyLoss(fleet.InstanceGoal{ID: "redis-main-6379"}, "n1", s); short != c.want || short && !strings.Contains(e.What, strconv.FormatInt(c.had, 10)) {
			t.Errorf("%s: %t, %+v", name, short, e)
		}
	}
}

// TestTroublesOf checks that each fault is reported separately, and none for a healthy server.
func TestTroublesOf(t *testing.T) {
	t.Parallel()
	good := redis.Info{Role: fleet.RoleMaster, AOF: true, AOFOK: true, SaveOK: true, MinReplicas: 1, GoodReplicas: 1}
	for name, tc := range map[string]struct {
		edit    func(*observe.Seen)
		message string
	}{
		"":         {func(*observe.Seen) {}, ""},
		"rewrite":  {func(s *observe.Seen) { s.RewriteError = "ERR no room" }, "cannot rewrite its redis.conf (ERR no room)"},
		"replicas": {func(s *observe.Seen) { s.Info.GoodReplicas = 0 }, "NOREPLICAS"},
		"disk":     {func(s *observe.Seen) { s.Info.SaveOK = false }, "cannot write its data"},
		"stop": {func(s *observe.Seen) {
			s.Lingers, s.Info.Role = true, fleet.RoleReplica
		}, "has not exited"},
	} {
		info := good
		s := observe.Seen{Info: &info}
		tc.edit(&s)
		for kind, got := range problemsOf(s) {
			if kind == name && (!strings.Contains(got.what, tc.message) || got.why == "") || kind != name && got != (serverProblem{}) {
				t.Errorf("%q: %s is %+v", name, kind, got)
			}
		}
	}
	for name, tc := range map[string]struct {
		edit     func(*redis.Info)
		reported bool
	}{
		"waits until another is the master":    {func(*redis.Info) {}, false},
		"the same without an append-only file": {func(i *redis.Info) { i.AOF, i.AOFOK = false, false }, false},
		"cannot write its append-only file":    {func(i *redis.Info) { i.AOFOK = false }, true},
		"cannot write its snapshot":            {func(i *redis.Info) { i.SaveOK = false }, true},
	} {
		info := good
		tc.edit(&info)
		s := observe.Seen{Info: &info, Lingers: true}
		if reported := problemsOf(s)["stop"] != (serverProblem{}); reported != tc.reported {
			t.Errorf("a master that is stopped and %s: reported %v", name, reported)
		}
	}
	for name, tc := range map[string]struct {
		edit func(*redis.Info)
		stop bool
	}{
		"a snapshot that stops no write":               {func(i *redis.Info) { i.SaveOK = false }, false},
		"a snapshot that stops them":                   {func(i *redis.Info) { i.SaveOK, i.SaveStops = false, true }, true},
		"an append-only file, which always stops them": {func(i *redis.Info) { i.AOFOK = false }, true},
	} {
		info := good
		tc.edit(&info)
		if got := problemsOf(observe.Seen{Info: &info})["disk"]; strings.Contains(got.why, "MISCONF") != tc.stop || got.what == "" {
			t.Errorf("%s: %+v", name, got)
		}
	}
	info := good
	info.AOFOK = false
	if problemsOf(observe.Seen{Info: &info})["disk"] == (serverProblem{}) {
		t.Error("an append-only file that cannot be written is no trouble")
	}
	if info.AOF = false; problemsOf(observe.Seen{Info: &info})["disk"] != (serverProblem{}) {
		t.Error("a server without an append-only file is in trouble over it")
	}
}
