package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
	"github.com/redfleet/redfleet/internal/ha/topology"
	"github.com/redfleet/redfleet/internal/text"
)

// Check names, in the order printed by `redfleet verify`.
const (
	// CheckReports passes when every node has a live report for this fleet.
	// See: docs/operations/troubleshooting.md#a-node-is-down
	// docs/operations/troubleshooting.md#an-agent-is-down
	CheckReports = "reports"
	// CheckInstances passes when every server and Sentinel is running.
	// See: docs/operations/troubleshooting.md#an-instance-does-not-start
	// docs/operations/troubleshooting.md#a-server-answers-with-an-error
	CheckInstances = "instances"
	// CheckRoles passes when there is one master, and all other servers are its replicas.
	// See: docs/operations/troubleshooting.md#no-master
	// docs/operations/troubleshooting.md#two-masters
	CheckRoles = "roles"
	// CheckLinks passes when every replica's link is up, and the master lists the replica as
	// online.
	// See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
	CheckLinks = "links"
	// CheckOffsets passes when no replica is more than 16 MiB behind or has skipped a write.
	// See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
	CheckOffsets = "offsets"
	// CheckLineage passes when all servers have the same replication ID.
	// See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
	CheckLineage = "lineage"
	// CheckConfigRewrite passes when `CONFIG REWRITE` succeeds on every server.
	// See: docs/operations/troubleshooting.md#a-disk-is-full
	CheckConfigRewrite = "config-rewrite"
	// CheckCredentials passes when every instance has the group's password.
	// See: docs/operations/troubleshooting.md#a-password-was-changed-manually
	CheckCredentials = "credentials"
	// CheckPeerAuth passes when every server accepts the replication credentials of every other.
	// See: docs/operations/troubleshooting.md#a-password-was-changed-manually
	CheckPeerAuth = "peer-auth"
	// CheckReadOnly passes when every replica has `replica-read-only` set.
	// See: docs/operations/troubleshooting.md#configuration-drift
	CheckReadOnly = "read-only"
	// CheckWritePath passes when a test write reached every replica, and replicas refused writes.
	// This is tested when the group forms.
	// See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
	CheckWritePath = "write-path"
	// CheckWritable passes when the master accepts writes.
	// See: docs/operations/troubleshooting.md#the-master-refuses-writes
	CheckWritable = "writable"
	// CheckPersistence passes when no server reports an error writing its data.
	// See: docs/operations/troubleshooting.md#a-disk-is-full
	CheckPersistence = "persistence"
	// CheckServices passes when every instance is registered once in Consul, with its role as a tag
	// and passing health checks.
	// See: docs/operations/troubleshooting.md#consul-services-are-out-of-date
	CheckServices = "services"
	// CheckDrift passes when servers and Sentinels run with the configured settings.
	// See: docs/operations/troubleshooting.md#configuration-drift
	CheckDrift = "drift"
	// CheckSpread passes when if the nodes span zones, usable copies exist in more than one zone.
	// See: docs/operations/troubleshooting.md#a-replica-is-not-in-sync
	CheckSpread = "spread"
)

// checkDef is a topology-independent check. Checks consider only instances that are up, so that a
// failed instance is reported once, by "instances".
type checkDef struct {
	name string
	run  func(v *view, f *finding)
	// The check fails unless an instance of this kind is up.
	needs fleet.Kind
}

// commonChecks returns an array, which needs no allocation. It is called for every check of every group.
func commonChecks() [16]checkDef {
	return [...]checkDef{
		{CheckReports, (*view).checkReports, ""},
		{CheckInstances, (*view).checkInstances, fleet.KindRedis},
		{CheckRoles, (*view).checkRoles, fleet.KindRedis},
		{CheckLinks, (*view).checkLinks, fleet.KindRedis},
		{CheckOffsets, (*view).checkOffsets, fleet.KindRedis},
		{CheckLineage, (*view).checkLineage, fleet.KindRedis},
		{CheckConfigRewrite, (*view).checkConfigRewrite, fleet.KindRedis},
		{CheckCredentials, (*view).checkCredentials, fleet.KindRedis},
		{CheckPeerAuth, (*view).checkPeerAuth, fleet.KindRedis},
		{CheckReadOnly, (*view).checkReadOnly, fleet.KindRedis},
		{CheckWritePath, (*view).checkWritePath, ""},
		{CheckWritable, (*view).checkWritable, fleet.KindRedis},
		{CheckPersistence, (*view).checkPersistence, fleet.KindRedis},
		{CheckServices, (*view).checkServices, ""},
		{CheckDrift, (*view).checkDrift, fleet.KindRedis},
		{CheckSpread, (*view).checkSpread, fleet.KindRedis},
	}
}

// checksOf returns a topology's checks in order.
func checksOf(name fleet.Topology) []health.Check {
	var common []health.Check
	for _, t := range commonChecks() {
		common = append(common, health.Check{Name: t.name, Needs: t.needs})
	}
	return topology.Of(name).Checks(common)
}

// CheckNames returns the names of a topology's checks in order.
func CheckNames(name fleet.Topology) []string {
	var out []string
	for _, c := range checksOf(name) {
		out = append(out, c.Name)
	}
	return out
}

// check runs all checks of the group.
func (v *view) check() []fleet.Check {
	checks := v.withCertificates(v.withInSync(v.withSite(checksOf(v.g.Topology))))
	out := make([]fleet.Check, 0, len(checks))
	allOffline := v.explainAllOffline()
	for _, c := range checks {
		if c.Name == CheckServices && v.fleetState.Services == nil {
			continue
		}
		f := &finding{now: v.fleetState.Now}
		v.runCheck(c, f)
		v.failIfNoInstances(c.Needs, f)
		if allOffline != "" && c.Needs != "" { // the result of an instance check is stale
			f.bad = []string{allOffline}
			f.relyOn(v.servers...)
		}
		out = append(out, f.check(c.Name, v.g.Name))
	}
	return out
}

func (v *view) runCheck(c health.Check, f *finding) {
	if len(v.shards) > 0 && isShardCheck(c.Name) {
		v.checkShards(c, f)
		return
	}
	if c.Run == nil {
		all := commonChecks()
		all[slices.IndexFunc(all[:], func(t checkDef) bool { return t.name == c.Name })].run(v, f)
		return
	}
	var own health.Finding
	c.Run(v.now, &own)
	f.want, f.seen, f.bad = own.Want, own.Seen, own.Bad
	for _, i := range own.Rests {
		f.relyOn(v.memberOf(i))
	}
}

// failIfNoInstances fails a check if no instance of the required kind is up.
func (v *view) failIfNoInstances(needs fleet.Kind, f *finding) {
	switch {
	case len(f.bad) > 0:
	case needs == fleet.KindRedis && len(live(v.servers)) == 0:
		if slices.ContainsFunc(v.servers, func(m *member) bool { return m.reply.code != "" }) {
			f.fail("no server is serving")
		} else {
			f.fail("no server is running")
		}
	case needs == fleet.KindSentinel && len(live(v.sentinels)) == 0:
		f.fail("no sentinel is running")
	}
}

// finding accumulates the result of one check.
type finding struct {
	now    time.Time
	oldest time.Duration
	bad    []string
	// past lists the offline nodes whose reports the check used, with their ages.
	past []string
	// seen is shown only if the check passes; want is always shown.
	seen, want string
}

// relyOn records that the check relies on the members' reports.
func (f *finding) relyOn(members ...*member) {
	for _, m := range members {
		if !m.found || m.rec.Problem != "" {
			continue
		}
		age := f.now.Sub(m.at)
		f.oldest = max(f.oldest, age)
		if m.agentOnline() {
			continue
		}
		if was := fmt.Sprintf("%s last reported %s ago", m.node, formatSeconds(age)); !slices.Contains(f.past, was) {
			f.past = append(f.past, was)
		}
	}
}

func (f *finding) fail(parts ...string) { f.bad = append(f.bad, strings.Join(parts, " ")) }

func (f *finding) check(name, group string) fleet.Check {
	c := fleet.Check{
		Name: name, Group: group, OK: len(f.bad) == 0, Seen: f.seen, Want: f.want,
		AgeS: f.oldest.Round(time.Millisecond).Seconds(),
	}
	switch {
	case !c.OK:
		c.Seen = strings.Join(f.bad, "; ")
	case len(f.past) > 0:
		c.Seen += " (" + text.List(f.past) + ")"
	}
	return c
}
