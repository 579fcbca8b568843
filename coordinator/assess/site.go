package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology/cluster"
	"github.com/redfleet/redfleet/internal/text"
)

// CheckSite passes when exactly one site is active, and the other site's servers are in sync with
// it. Listed for groups with two sites.
// See: docs/operations/troubleshooting.md#the-standby-site-is-not-in-sync
const CheckSite = "site"

// withSite adds the site check. For a dormant site, it drops the checks that need a master.
func (v *view) withSite(checks []health.Check) []health.Check {
	if v.site.Dormant() {
		checks = slices.DeleteFunc(checks, func(c health.Check) bool {
			return slices.Contains([]string{CheckRoles, CheckLinks, CheckOffsets, CheckLineage, CheckWritePath, CheckWritable, CheckSpread,
				cluster.CheckSlots, cluster.CheckState, cluster.CheckAgreement, cluster.CheckBus, cluster.CheckMasters}, c.Name)
		})
	}
	if v.siteStatus() != nil {
		checks = append(checks, health.Check{Name: CheckSite, Run: func(_ health.Group, f *health.Finding) { v.checkSite(f) }})
	}
	return checks
}

// site returns m's site report, or the zero value if m is down.
func (m *member) site() fleet.SiteReport {
	if !m.up || m.inst.Site == nil {
		return fleet.SiteReport{}
	}
	return *m.inst.Site
}

// siteStatus returns nil if the group has no other site.
func (v *view) siteStatus() *fleet.SiteStatus {
	if v.site == nil || len(v.site.Spec.Servers) == 0 && !v.site.Dormant() {
		return nil
	}
	s := &fleet.SiteStatus{State: v.site.State, Epoch: v.site.Epoch, Servers: len(v.site.Spec.Servers)}
	if len(v.shards) > 0 {
		return v.worstShard(s)
	}
	if s.State.Follows() {
		s.Link = "down"
	}
	for _, m := range v.servers {
		r := m.site()
		s.Reached = max(s.Reached, r.Reached)
		if r.Link && s.State.Follows() && (s.Link == "down" || r.Behind < s.LagBytes) {
			s.Link, s.LagBytes = "up", r.Behind
		}
	}
	return s
}

// worstShard completes a cluster's status: its link is up if that of every shard is.
func (v *view) worstShard(s *fleet.SiteStatus) *fleet.SiteStatus {
	for _, part := range v.shards {
		one := part.siteStatus()
		s.Reached, s.LagBytes = min(s.Servers, s.Reached+one.Reached), max(s.LagBytes, one.LagBytes)
		if s.Link != "down" {
			s.Link = one.Link
		}
	}
	return s
}

// checkSite checks replication between sites. Problems at the standby do not fail the active site.
func (v *view) checkSite(f *health.Finding) {
	s := v.siteStatus()
	f.Want = "one site is active, and the other site's servers are in sync with it"
	f.Seen = fmt.Sprintf("%s at epoch %d; %d of the other site's %s responding", s.State, s.Epoch, s.Reached, text.Count(s.Servers, "server"))
	f.RelyOn(health.Live(v.now.Servers)...)
	if why := v.neitherSite(); why != "" {
		f.Fail(why)
		return
	}
	if len(v.shards) == 0 {
		v.checkSiteServers(f)
	}
	for _, part := range v.shards {
		var one health.Finding
		part.checkSiteServers(&one)
		for _, bad := range one.Bad {
			f.Fail(fmt.Sprintf("shard %d:", part.Number), bad)
		}
	}
}

// checkSiteServers checks the servers of a group or shard.
func (v *view) checkSiteServers(f *health.Finding) {
	s := v.siteStatus()
	for _, m := range live(v.servers) {
		switch r := m.site(); {
		case m.inst.Site == nil:
			f.Fail("the agent on", m.node, "reports no site state: it has not accepted its goal")
		case r.Rival:
			f.Fail("both sites are active at the same epoch and accept writes: remove the group at one site and recreate it with standby = true")
			return
		case s.State.Serves() && r.Detached:
			f.Fail(m.node, "has no role in the promoted site yet"+reasonSuffix(r.Waits))
		case s.State.Serves():
		case !r.Link:
			f.Fail(m.node, "is not replicating from the other site"+reasonSuffix(r.Waits))
			if s.Link == "down" {
				return // all servers would report the same
			}
		case m.inst.Redis.Skipped:
			f.Fail(m.node, "has skipped a write that it could not run (see its log); give this site the engine and modules of "+
				"the other and, if it has no AOF, move its snapshot out of its directory and send it SHUTDOWN NOSAVE")
		case r.Behind > MaxLag:
			f.Fail(m.node, "is", text.Bytes(r.Behind), "behind the other site")
		}
	}
}

// neitherSite explains why a site is neither active nor replicating, and what to do.
func (v *view) neitherSite() string {
	switch s := v.site; {
	case s.State == fleet.SiteFenced:
		return fmt.Sprintf("this site is fenced because the other site was promoted at epoch %d; to make this site the standby, run "+
			"redfleet site demote %s", s.Epoch, v.g.Name)
	case s.State == fleet.SiteStopped:
		return fmt.Sprintf("replication stopped because the other site lost most of its data; to serve this site's data, run redfleet "+
			"site promote %s; to discard it, run redfleet site demote %[1]s", v.g.Name)
	case s.Dormant() && s.State.Owns():
		return fmt.Sprintf("this site is being promoted at epoch %d (%s); see: redfleet operations", s.Epoch, s.State)
	}
	return ""
}

// dormantState returns the state of a site that is not meant to have a master.
func (v *view) dormantState(checks []fleet.Check) (fleet.GroupState, string) {
	if why := cmp.Or(v.neitherSite(), v.explainAllOffline()); why != "" {
		return fleet.GroupDown, why + "."
	}
	if missing := failing(checks, isAdvisory); len(missing) > 0 {
		return fleet.GroupDegraded, health.Contrast("this site is the standby", health.Summary(v.instancesCheckFirst(missing)))
	}
	lag := "less than 64 KiB"
	if s := v.siteStatus(); s.LagBytes > 0 {
		lag = text.Bytes(s.LagBytes)
	}
	return fleet.GroupStandby, fmt.Sprintf("replicating from the other site on %s, %s behind; this site accepts no writes.", text.Count(len(v.servers), "server"), lag)
}
