package assess_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/internal/fleet"
)

func TestVerdictsOnSites(t *testing.T) {
	on := func(edit func(*fleet.SiteReport), nodes ...string) func(fleet.State) {
		return func(state fleet.State) {
			for _, node := range nodes {
				edit(assesstest.Redis(state, node).Site)
			}
		}
	}
	cut, all := func(r *fleet.SiteReport) { r.Link, r.Reached, r.Waits = false, 0, "why" }, []string{"n1", "n2", "n3"}
	for name, tc := range map[string]struct {
		state fleet.SiteState
		edit  func(fleet.State)
		want  string
	}{
		"in sync":               {fleet.SiteStandby, on(nil), "standby [] 2 up 0: replicating from the other site on 3 servers, less than 64 KiB behind"},
		"a little behind":       {fleet.SiteStandby, on(func(r *fleet.SiteReport) { r.Behind = assess.MaxLag }, all...), "standby [] 2 up 16777216: replicating from the other site on 3 servers, 16 MiB behind"},
		"one far behind":        {fleet.SiteStandby, on(func(r *fleet.SiteReport) { r.Behind = 32 << 20 }, "n2"), "degraded [CheckFails] 2 up 0: this site is the standby, but n2 is 32 MiB behind the other site"},
		"two have no link":      {fleet.SiteStandby, on(cut, "n1", "n3"), "degraded [CheckFails] 2 up 0: this site is the standby, but n1 is not replicating from the other site (why); n3 is not"},
		"none has":              {fleet.SiteStandby, on(cut, all...), "degraded [CheckFails] 0 down 0: this site is the standby, but n1 is not replicating from the other site (why)."},
		"no site state":         {fleet.SiteStandby, func(state fleet.State) { assesstest.Redis(state, "n2").Site = nil }, "the agent on n2 reports no site state"},
		"fenced":                {fleet.SiteFenced, on(nil), "down [NoMaster] 2  0: this site is fenced because the other site was promoted at epoch 2"},
		"stopped":               {fleet.SiteStopped, on(nil), "down [NoMaster] 2  0: replication stopped"},
		"being promoted":        {fleet.SiteChoosing, on(nil), "down [NoMaster] 2  0: this site is being promoted"},
		"active, alone":         {fleet.SiteActive, on(cut, all...), "serving [] 0  0: n1 is master"},
		"one has no role":       {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Detached = true }, "n2"), "degraded [CheckFails] 2  0: n1 is master, but n2 has no role"},
		"both are active":       {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Rival = true }, all...), "n1 is master, but both sites are active at the same epoch"},
		"an agent knows first":  {fleet.SiteActive, on(func(r *fleet.SiteReport) { r.Site = fleet.Site{Epoch: 3, State: fleet.SiteFenced} }, "n3"), "fenced because the other site was promoted at epoch 3"},
		"it began as a standby": {fleet.SiteActive, func(state fleet.State) { assesstest.EditGroup(state, func(g *fleet.Group) { g.WriteProved = false }) }, "serving []"},
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: tc.state})
		tc.edit(state)
		a := assess.Group(state, "main")
		var problems []assess.ProblemKind
		for _, found := range assess.Problems(state, []fleet.Assessment{a}) {
			problems = append(problems, found.Kind)
		}
		got := fmt.Sprintf("%s %s %d %s %d: %s", a.State, problems, a.Site.Reached, a.Site.Link, a.Site.LagBytes, a.Reason)
		if !strings.Contains(got, tc.want) || assess.Verified(a) != strings.Contains(tc.want, "[]") || a.Topology != fleet.Sentinel {
			t.Errorf("%s: %s\nwant %s\n%+v", name, got, tc.want, a.Checks)
		}
	}
	state := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteActive})
	state.Spec.Spec.Groups[0].Site = nil
	if a := assess.Group(state, "main"); a.Site != nil || a.Checks[len(a.Checks)-1].Name == assess.CheckSite {
		t.Errorf("a group that has left the pair is still assessed as part of it: %+v", a)
	}
}

// TestWhichGroupsMentionSites checks that an unpaired group keeps its site status until it has a
// master.
func TestWhichGroupsMentionSites(t *testing.T) {
	for name, tc := range map[string]struct {
		state             fleet.SiteState
		left              bool
		reports, backedUp bool
	}{
		"the active site":             {fleet.SiteActive, false, true, true},
		"the standby":                 {fleet.SiteStandby, false, true, false},
		"an active one that has left": {fleet.SiteActive, true, false, true},
		"a standby that has left":     {fleet.SiteStandby, true, true, false},
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: tc.state})
		g := &state.Spec.Spec.Groups[0]
		g.Backup = fleet.BackupSpec{To: "/backups"}
		if tc.left {
			g.Site = nil
		}
		if a := assess.Group(state, "main"); (a.Site != nil) != tc.reports || (a.Backup != nil) != tc.backedUp {
			t.Errorf("%s: site status %+v, backup status %+v", name, a.Site, a.Backup)
		}
	}
}

// TestLinksAtASite checks that a standby's link is up only while it receives the other site's
// replication stream.
func TestLinksAtASite(t *testing.T) {
	for name, tc := range map[string]struct {
		state fleet.SiteState
		edit  func(*fleet.InstanceReport)
		want  string
	}{
		"a standby in sync":          {fleet.SiteStandby, func(*fleet.InstanceReport) {}, "n1 up, n2 up, n3 up"},
		"no stream comes":            {fleet.SiteStandby, func(i *fleet.InstanceReport) { i.Site.Link = false }, "n1 up, n2 down, n3 up"},
		"its own link is down":       {fleet.SiteStandby, func(i *fleet.InstanceReport) { i.Redis.Link = "down" }, "n1 up, n2 down, n3 up"},
		"the active site needs none": {fleet.SiteActive, func(i *fleet.InstanceReport) { i.Site.Link = false }, "n2 up, n3 up"},
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: tc.state})
		tc.edit(assesstest.Redis(state, "n2"))
		var links []string
		for _, r := range assess.Group(state, "main").Replicas {
			links = append(links, r.Node+" "+r.Link)
		}
		if got := strings.Join(links, ", "); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

// TestWritePathAtASite checks that the test write is skipped only if the group never had a probe.
func TestWritePathAtASite(t *testing.T) {
	for want, edit := range map[string]func(*fleet.Group){
		"not tested: the group was created as a standby": func(*fleet.Group) {},
		"not tested: the group was already serving":      func(g *fleet.Group) { g.Adopted = &fleet.Adoption{} },
		"the test write has not reached n1":              func(g *fleet.Group) { g.Probe = assesstest.Probe },
	} {
		state := assesstest.AtSite(fleet.Site{Epoch: 2, State: fleet.SiteActive})
		assesstest.EditGroup(state, func(g *fleet.Group) { g.WriteProved = false; edit(g) })
		if c := check(t, assess.Group(state, "main"), assess.CheckWritePath); !strings.Contains(c.Seen, want) {
			t.Errorf("%+v, want %q", c, want)
		}
	}
}

func TestAStandbyIsPromisedNoMaster(t *testing.T) {
	for standby, want := range map[bool]string{true: "the group will be created as a standby", false: "to elect the initial master"} {
		state := assesstest.Fresh(fleet.Sentinel, 3)
		state.Spec.Spec.Groups[0].Site = &fleet.SiteSpec{Servers: []string{"10.1.0.1"}, Standby: standby}
		if a := assess.Group(state, "main"); a.State != fleet.GroupElecting || !strings.Contains(a.Reason, want) {
			t.Errorf("%s: %s, want %q", a.State, a.Reason, want)
		}
	}
}
