//go:build long

package page

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/fleet"
)

const moreGroups = `
[[group]]
name = "sessions"
nodes = ["n1", "n2", "n4"]
port = 6380
durability = "fast"
sentinel = { port = 26380 }

[[group]]
name = "queue"
topology = "replication"
nodes = ["n2", "n4"]
port = 6381
`

// TestFollowsALostNodeLong checks that the UI follows a bring-up, a switchover and the loss of the
// master's node. It measures latency, so it is not parallel.
func TestFollowsALostNodeLong(t *testing.T) {
	s := newSite(t, "--nodes", "4", "--proxy")
	s.Await(pagetest.HasText("h1", "main is serving"))
	s.checkUpdate("bring-up", pagetest.Has(`[data-group="sessions"][data-state="serving"]`),
		func() { s.Run("apply", s.AppendFile("spec.toml", moreGroups), "--yes") },
		func() bool { return s.group("sessions").State == fleet.GroupServing })
	s.Await(pagetest.HasText("h1", "All 3 groups are serving"))

	s.Click(`[data-group="main"] a`)
	before, toN3 := s.master("main"), pagetest.Button("failover")+`[data-to="n3"]`
	if question := s.OpenDialog(toN3); !strings.Contains(question, before) || !strings.Contains(question, "Continue?") {
		t.Errorf("the dialog does not have the command's prompt:\n%s", question)
	}
	saveForReview(t, s.Page, "question", 1280, 800, "light")
	s.Answer("no")
	if exit, text := s.WaitExit(); exit != 2 || len(s.operations(fleet.OperationFailover)) > 0 {
		t.Errorf("after a no: exit code %d, operations %v\n%s", exit, s.operations(fleet.OperationFailover), text)
	}
	s.checkUpdate("planned-failover", pagetest.Has(`[data-master="n3"]`),
		func() { s.OpenDialog(toN3); s.Answer("yes") },
		func() bool { return s.master("main") == "n3" })
	s.Await(pagetest.Has(`dialog [data-step="ended"]`))
	saveForReview(t, s.Page, "result", 1280, 800, "light")
	if exit, text := s.WaitExit(); exit != 0 {
		t.Fatalf("the failover ended with %d:\n%s", exit, text)
	}

	s.checkNoOutage()

	failedOver := s.Expect(pagetest.Has(`[data-master]:not([data-master="n3"])`))
	s.checkUpdate("lost-node", pagetest.Has(`.pill:not([data-state="serving"])`),
		func() { s.Run("lab", "kill", "n3") },
		func() bool { return s.group("main").State != fleet.GroupServing })
	s.compare("failover", failedOver, func() bool { return !slices.Contains([]string{"", "n3"}, s.master("main")) })
	s.Await(pagetest.Has(fmt.Sprintf(`[data-master=%q]`, s.master("main"))))
	s.Await(pagetest.Has(`[data-replica="n3"][data-link="down"]`) + "&&" + pagetest.Has(`[data-sentinel="n3"].absent`) + "&&" + pagetest.Has("[data-check]"))
	s.Await(`document.querySelectorAll('[data-kind="failover"]').length === 2 && ` + pagetest.Has(`.pill[data-state="degraded"]`))
	s.Await(pagetest.Has(`[data-node="n3"][data-state="failing"]:first-child`))
	s.Await(`document.querySelectorAll('[data-link="up"]').length === 2 && document.querySelectorAll('[data-proxy] .status.good').length === 2`)
	s.Await(pagetest.HasText(`[data-proxy="n3"].absent`, "offline"))
	s.Await("!" + pagetest.Has(`[data-check="failover"], [data-check="sentinel-master"], [data-check="sentinel-replicas"]`))
	s.Await(pagetest.HasText(`[data-outage="ongoing"]`, "n3 went offline"))
	checkCondition(t, s.Page, "the dead master is no replica", pagetest.HasText(`[data-replica="n3"] .role`, "FORMER MASTER"))
	s.Await(pagetest.Has(pagetest.Disabled("failover", "n3 is not in sync")) + "&&" + pagetest.HasText(".unavailable", "all checks"))
	s.screenshot("group")
	s.Screen(375, 740, "dark")
	s.screenshot("phone")
	s.Screen(1280, 800, "light")
	s.showsAdvice()
	s.Go("#/group/queue")
	checkCondition(t, s.Page, "a group without sentinels shows why it cannot be restarted",
		pagetest.Has(pagetest.Disabled("restart", "No other server can take over")))
	s.Go("#/")
	checkCondition(t, s.Page, "the sick group is the first", pagetest.Has(`[data-group="main"]:first-child`)+"&&"+pagetest.HasText("h1", "1 of 3 groups is degraded"))
	s.replays()
	s.hidesSentinels()
	checkPhoneWidth(t, s.Page, "#/", "#/group/main", "#/nodes", "#/node/n3", "#/operations", "#/events", "#/settings", "#/audit")

	s.Go("#/")
	s.checkUpdate("node-back", pagetest.Has(`[data-group="main"][data-state="serving"]`),
		func() { s.Run("lab", "start", "n3") },
		func() bool { return s.group("main").State == fleet.GroupServing })
	s.Await(pagetest.HasText("h1", "All 3 groups are serving") + "&&!" + pagetest.Has(".status:not(.good)"))
	s.Await(`[...document.querySelectorAll('[data-title="Memory"]')].every((cell) => cell.innerText.includes('B'))`)
	s.Screen(1280, 560, "light")
	s.screenshot("fleet")
	s.showsRecovery()
}

// showsRecovery checks that the loss of n3 is one outage, and that the start and the switchover before it are none.
func (s *site) showsRecovery() {
	s.Go("#/group/main")
	const over = `[data-outage="over"]:only-child`
	s.Await("!" + pagetest.Has(`[data-outage="ongoing"]`))
	checkCondition(s.t, s.Page, "one outage, with its cause",
		pagetest.HasText(over, "n3 went offline")+"&&"+pagetest.HasText(over, "back after ")+"&&"+pagetest.Has(over+" a.replay"))
	s.Go("#/group/sessions")
	checkCondition(s.t, s.Page, "a group that started normally had no outage", "!"+pagetest.Has("[data-outage]"))
	checkPhoneWidth(s.t, s.Page, "#/group/main")
}

// checkNoOutage checks that the group main has had no outage.
func (s *site) checkNoOutage() {
	s.t.Helper()
	s.Go("#/group/main")
	s.Await(pagetest.Has(`.pill[data-state="serving"]`))
	checkCondition(s.t, s.Page, "planned work is no outage", "!"+pagetest.Has("[data-outage]"))
}

// showsAdvice opens the advice for a failing check, in which the manual's example group has become this one.
func (s *site) showsAdvice() {
	s.Click(`[data-advice="an-instance-does-not-start"] summary`)
	s.Await(pagetest.HasText(`[data-advice] pre`, "redis-main-6379"))
	saveForReview(s.t, s.Page, "advice", 1280, 800, "light")
	s.Go("#/help/no-master/main")
	s.Await(pagetest.HasText(".help code", "redfleet verify main") + "&&" + pagetest.Has(".help td code"))
	if r := s.Try("verify", "main"); !r.Contains("troubleshooting.md#a-node-is-down") {
		s.t.Errorf("verify does not refer to the same advice: %s", r)
	}
}

func (s *site) replays() {
	s.Click(".sum.last a[href^='#/replay/main/']")
	s.Await("document.querySelector('img.picture[src^=\"blob:\"]')?.naturalWidth > 0 || " + pagetest.Has(".note"))
	checkCondition(s.t, s.Page, "the replay is drawn", pagetest.Has("img.picture"))
	s.screenshot("replay")
}

func (s *site) hidesSentinels() {
	s.Go("#/events")
	checkCondition(s.t, s.Page, "the sentinels' events are shown", pagetest.Has(`[data-kind="sentinel"]`))
	s.Click("#sentinels")
	s.Await("!" + pagetest.Has(`[data-kind="sentinel"]`) + "&&" + pagetest.Has(`[data-kind="failover"]`))
}

// TestFollowsARolloutLong checks that buttons start, pause and resume a rollout, and abort a queued
// one. It is not parallel, because a browser starved of CPU would miss short phases.
func TestFollowsARolloutLong(t *testing.T) {
	s := newSite(t)
	s.Go("#/group/main")
	before := s.master("main")
	phase := func(p fleet.OperationPhase) func() bool {
		return func() bool {
			all := s.operations(fleet.OperationRollout)
			return len(all) > 0 && all[len(all)-1].Phase == p
		}
	}
	s.checkUpdate("rollout-soak", pagetest.Has(`[data-kind="rollout"][data-phase="soak"]`),
		func() { s.OpenDialog(pagetest.Button("restart")); s.Answer("yes") }, phase("soak"))
	s.Await(pagetest.HasText("dialog .steps", "Soak"))
	s.Close() // the rollout continues
	first := s.operations(fleet.OperationRollout)[0].ID
	of := fmt.Sprintf("[data-operation=%q]", first)

	s.press(of+" "+pagetest.Button("operations pause"), "Paused")
	if s.operations(fleet.OperationRollout)[0].Paused == "" {
		t.Error("it is not paused")
	}
	s.Go("#/operations")
	s.Run("restart", "main", "--yes")
	s.press(`[data-state="queued"] `+pagetest.Button("operations abort"), "Aborted")
	if second := s.operations(fleet.OperationRollout)[0]; second.ID == first || second.Phase != fleet.OperationDone || !second.Refused {
		t.Errorf("the second one is not aborted: %+v", second)
	}
	s.press(of+" "+pagetest.Button("operations resume"), "Resumed")
	s.checkUpdate("rollout-waves", pagetest.Has(of+`[data-phase="waves"]`), func() {}, phase("waves"))
	s.checkUpdate("rollout-done", pagetest.Has(of+`[data-state="done"]`), func() {}, phase(fleet.OperationDone))
	if s.master("main") == before {
		t.Errorf("the master is still on %s, so it was not restarted", before)
	}
	if events := s.Run("events", "main"); strings.Contains(events, "6379 is down") || !strings.Contains(events, "is restarting as planned") {
		t.Errorf("the events do not describe a planned restart:\n%s", events)
	}
	s.checkNoOutage()
}

// TestShardsLong checks that the UI shows a cluster's slots and can switch over one shard, and runs the
// Connect view's code for a cluster.
func TestShardsLong(t *testing.T) {
	s := newSite(t, "--topology", "cluster", "--tls")
	s.Go("#/group/main")
	s.Await(pagetest.HasText(".topology", "16,384 of 16,384 have a master"))
	before := s.group("main").Shards
	shard, to := fmt.Sprintf(`[data-shard="%d"] `, before[1].Shard), before[1].Replicas[0].Node
	checkCondition(t, s.Page, "a shard has its slots", pagetest.HasText(shard, before[1].Slots.String()))
	s.checkUpdate("shard-failover", pagetest.Has(fmt.Sprintf("%s[data-master=%q]", shard, to)),
		func() { s.OpenDialog(shard + pagetest.Button("failover")); s.Answer("yes") },
		func() bool { m := s.group("main").Shards[1].Master; return m != nil && m.Node == to })
	if exit, text := s.WaitExit(); exit != 0 || *s.group("main").Shards[0].Master != *before[0].Master {
		t.Errorf("exit code %d, or another shard's master has moved:\n%s", exit, text)
	}
	s.checkNoOutage()
	s.Run("apply", s.AppendFile("spec.toml", fmt.Sprintf("[group.backup]\nto = %q\nevery = \"1d\"\nlog = true", t.TempDir())), "--yes")
	s.Await(pagetest.HasText(`[aria-label="Backups"]`, "recording"))
	s.Await(pagetest.Has(`[aria-label="Backups"] div:nth-child(2) time`)) // last verified backup
	s.Click(`nav a[href="#/backups"]`)
	s.Click(`[data-backups="main"] a`)
	s.Await(pagetest.Has(`[data-backup][data-state="verified"]`))
	if _, err := fleettest.Get(s.url + "v1/openapi.json"); err != nil {
		t.Errorf("the API cannot describe its list of backups: %v", err)
	}
	s.Run("apply", s.AppendFile("spec.toml", shopUser), "--yes", "--wait")
	s.Run("tls", "issue", "main", "shop", "--wait")
	s.Go("#/connect/main")
	s.runSnippets("shop", s.Run("credentials", "show", "main", "--user", "shop"), "cluster")
	checkPhoneWidth(t, s.Page, "#/group/main", "#/backups", "#/backups/main")
}
