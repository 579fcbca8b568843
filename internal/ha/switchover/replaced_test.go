package switchover

import (
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
)

// TestReplaced checks that a master yields only to a server promoted from the same history that a
// majority of sentinels name with the highest epoch.
func TestReplaced(t *testing.T) {
	t.Parallel()
	promotedTwice := func(c *announcementCase) {
		c.receives(0)
		c.servers[1].ReplID2, c.sentinels[2].Flags = "between", "master"
	}
	for name, tt := range map[string]struct {
		edit func(*announcementCase)
		want bool
	}{
		"most name the other one":           {func(*announcementCase) {}, true},
		"two promotions":                    {promotedTwice, true},
		"two promotions, one is silent":     {func(c *announcementCase) { promotedTwice(c); c.sentinels[0].Error = "silent" }, false},
		"two promotions, a third running":   {func(c *announcementCase) { promotedTwice(c); c.sentinels[0].Flags = "failover_in_progress" }, false},
		"this one was promoted as late":     {func(c *announcementCase) { promotedTwice(c); c.servers[0].SecondOffset = 101 }, false},
		"all do":                            {func(c *announcementCase) { c.receives(0) }, true},
		"one does, and one is silent":       {func(c *announcementCase) { c.sentinels[1].Error = "silent" }, false},
		"the third one names it higher":     {func(c *announcementCase) { c.sentinels[0].Epoch = 9 }, false},
		"the third one names it as high":    {func(c *announcementCase) { c.sentinels[0].Epoch = 8 }, false},
		"it is a replica already":           {func(c *announcementCase) { c.servers[0].Role = fleet.RoleReplica }, false},
		"it does not answer":                {func(c *announcementCase) { c.servers[0].Error = "silent" }, false},
		"the other one does not answer":     {func(c *announcementCase) { c.servers[1].Error = "silent" }, false},
		"the other one is no master":        {func(c *announcementCase) { c.servers[1].Role = fleet.RoleReplica }, false},
		"the other one has another history": {func(c *announcementCase) { c.servers[1].ReplID2 = "other" }, false},
		"they name a stranger":              {func(c *announcementCase) { c.sentinels[1].Names.Port, c.sentinels[2].Names.Port = 1, 1 }, false},
		"they name this one":                {func(c *announcementCase) { c.sentinels[1].Names, c.sentinels[2].Names = c.a.Old, c.a.Old }, false},
		"two name two under the same epoch": {func(c *announcementCase) { c.sentinels[1].Names = c.servers[2].Addr }, false},
		"the last one is silent, and named this": {func(c *announcementCase) {
			c.receives(0)
			c.sentinels[2].Names, c.sentinels[2].Error = c.a.Old, "silent"
		}, true},
		"a silent one that named this higher": {func(c *announcementCase) { c.sentinels[0].Epoch, c.sentinels[0].Error = 9, "silent" }, true},
	} {
		c := promotion()
		c.servers[0] = Server{Node: c.servers[0].Node, Addr: c.servers[0].Addr, Role: fleet.RoleMaster, ReplID: "old", Offset: 500}
		c.receives(1)
		c.receives(2)
		tt.edit(&c)
		by, yes := Replaced(c.a.Old, c.servers, c.sentinels)
		if yes != tt.want || yes && by != c.servers[1].Member() || !yes && by != (fleet.Member{}) {
			t.Errorf("%s: %v, %+v", name, yes, by)
		}
	}
}

func TestReplacedWhileBlocked(t *testing.T) {
	t.Parallel()
	failsOver := func(state string) func(*announcementCase) {
		return func(c *announcementCase) {
			c.sentinels[1].Flags, c.sentinels[1].FailoverState = "master,failover_in_progress", state
		}
	}
	namesOld := func(c *announcementCase) { c.sentinels[1].Names, c.sentinels[2].Names = c.a.Old, c.a.Old }
	for name, tt := range map[string]struct {
		edit func(*announcementCase)
		want bool
	}{
		"most name the successor":              {func(*announcementCase) {}, true},
		"its failover still syncs replicas":    {failsOver("reconf_slaves"), true},
		"the blocked one may just be promoted": {failsOver("wait_promotion"), false},
		"no majority":                          {func(c *announcementCase) { c.sentinels[1].Error = "silent" }, false},
		"one names the blocked one later":      {func(c *announcementCase) { c.sentinels[0].Epoch = 9 }, false},
		"they name the blocked one":            {namesOld, false},
		"the successor is silent":              {func(c *announcementCase) { c.servers[1].Error = "silent" }, false},
		"the successor is a replica":           {func(c *announcementCase) { c.servers[1].Role = fleet.RoleReplica }, false},
		"the successor is loading":             {func(c *announcementCase) { c.servers[1].Loading = true }, false},
		"the successor is shutting down":       {func(c *announcementCase) { c.servers[1].Ending = true }, false},
	} {
		c := promotion()
		c.receives(1)
		c.receives(2)
		c.sentinels[2].Flags = "master"
		tt.edit(&c)
		by, yes := ReplacedWhileBlocked(c.a.Old, c.servers[1:], c.sentinels)
		if yes != tt.want || yes != (by == c.servers[1].Member()) {
			t.Errorf("%s: %v, %+v", name, yes, by)
		}
	}
}
