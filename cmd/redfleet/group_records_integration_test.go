//go:build integration || long

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestOneRuleOpensOneGroup checks that a token with one key_prefix rule can view and fail over its
// group and nothing else, with two groups on the same nodes and a default-deny Consul.
func TestOneRuleOpensOneGroup(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	f := fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil)
	spec := f.Spec(3, nil)
	spec.Groups = append(spec.Groups, fleet.GroupSpec{Name: "main-b", Engine: spec.Groups[0].Engine, Topology: fleet.Replication, Nodes: []string{"n1"}, Port: 7000})
	f.Apply(fleet.SpecRecord{Spec: spec.WithDefaults()})
	coordinator := f.StartCoordinator(1, nil)
	for i := range 3 {
		f.StartAgent(i+1, nil)
	}
	master := f.WaitServing(time.Minute).Master.Node
	with := func(rules string) func(...string) outcome {
		token := acl.TokenFile(t, rules)
		return func(args ...string) outcome {
			return redfleet(t, append(args, "--consul", acl.Addr, "--token-file", token, "--fleet", "shop")...)
		}
	}
	const rule = `key_prefix "redfleet/shop.groups/main/" { policy = %q }`
	viewer, operator, whole := with(fmt.Sprintf(rule, "read")), with(fmt.Sprintf(rule, "write")), with(policy.Operator("shop", operatorsNode()).HCL())

	waittest.NoError(t, waittest.Limit, func() error {
		o := viewer("verify", "main")
		if holds(o) {
			return nil
		}
		return errors.New(o.stdout + o.stderr)
	})
	whole("fleet", "migrate", "shop", "--yes").want(t, exitGood, "is stored per group now", "")
	withoutStats := func(o outcome) outcome { // they change between two calls
		o.stdout = regexp.MustCompile(`(?s)\n  "stats": \[.*?\n  \],`).ReplaceAllString(o.stdout, "")
		return o
	}
	own, all := viewer("status", "main", "-o", "json"), whole("status", "main", "-o", "json")
	all.stdout = regexp.MustCompile(`(?s),\n  "consul": \{.*?\n  \}`).ReplaceAllString(all.stdout, "") // fleet-wide
	if withoutStats(own) != withoutStats(all) || masterIn(own) != master || strings.Contains(own.stdout, "main-b") {
		t.Errorf("status reports\n%+v\nand with a token for the fleet\n%+v", own, all)
	}
	viewer("events", "main").want(t, exitGood, "main", "")
	for _, args := range [][]string{{"status"}, {"status", "main-b"}, {"verify", "main-b"}, {"events", "main-b"}, {"nodes"}, {"spec", "history"},
		{"failover", "main-b", "--yes", "--key", f.KeyFile()}, {"credentials", "show", "main", "--key", f.KeyFile()}, {"group", "remove", "main", "--yes"}} {
		operator(args...).want(t, exitOther, "", "missing permission")
	}
	viewer("failover", "main", "--yes").want(t, exitOther, "", "role policy operator --group main")

	operator("failover", "main").want(t, exitPending, "", "The master of main is on "+master)
	var moved switchover.Result
	got := operator("failover", "main", "--yes", "-o", "json")
	if err := json.Unmarshal([]byte(got.stdout), &moved); err != nil || got.code != exitGood || moved.MasterBefore != master || moved.MasterAfter == master || !moved.Whole {
		t.Fatalf("failover: %+v", got)
	}
	viewer("verify", "main", "--wait").want(t, exitGood, "", "")
	operator("failover", "main", "--from", master).want(t, exitGood, "the master is already on "+moved.MasterAfter, "")

	with(policy.Viewer("shop").HCL()+fmt.Sprintf(rule, "write"))("failover", "main").want(t, exitPending, "", "The master of main is on "+moved.MasterAfter)

	shipped := with(whole("group", "policy", "main", "--operator").stdout)
	shipped("credentials", "show", "main", "--key", f.KeyFile()).want(t, exitGood, f.Password(), "")
	waittest.For(t, waittest.Limit, "the leader records the read of a token that cannot write events", func() bool {
		return strings.Contains(whole("audit", "main").stdout, "credentials show main")
	})
	shipped("verify", "main", "--wait").want(t, exitGood, "services", "") // includes Consul's health checks
	with(whole("group", "policy", "main").stdout)("credentials", "show", "main", "--key", f.KeyFile()).want(t, exitOther, "", "missing permission")

	errtest.Must(t, coordinator.Stop())
	token := acl.TokenFile(t, fmt.Sprintf(rule, "read"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stdout strings.Builder
	stderr := &cancellingWriter{cancel: cancel} // status reports the problem, and would then wait for a new leader
	code := run(ctx, []string{"status", "main", "--consul", acl.Addr, "--token-file", token, "--fleet", "shop"}, &stdout, stderr)
	got = outcome{code, stdout.String(), stderr.text}
	if got.want(t, exitUnreachable, "", "no coordinator is updating the key prefix"); got.stdout != "" {
		t.Errorf("without a coordinator it reports %s", got.stdout)
	}
}

// cancellingWriter collects output and calls cancel at the first write.
type cancellingWriter struct {
	text   string
	cancel func()
}

func (w *cancellingWriter) Write(p []byte) (int, error) {
	w.text += string(p)
	w.cancel()
	return len(p), nil
}

// TestASpecTooLargeForOneRecord checks that the error suggests fleet migrate, which works before
// the first apply.
func TestASpecTooLargeForOneRecord(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	var text strings.Builder
	text.WriteString("[fleet]\nname = \"shop\"\n")
	for i := range 1200 {
		fmt.Fprintf(&text, "[[group]]\nname = \"g%d\"\nnodes = [\"a%[1]d\", \"b%[1]d\", \"c%[1]d\"]\n", i)
	}
	spec := file(t, "spec.toml", text.String())
	s.run("apply", spec).want(t, exitOther, "", "must be stored as one record per group: redfleet fleet migrate shop")
	keepsGroupRecords(t, s.client, "c1", s.keys.Lease(), s.keys.GroupPrefixes())
	s.run("fleet", "migrate", "shop", "--yes").want(t, exitGood, "", "")
	s.run("apply", spec).want(t, exitGood, "applied", "")
	s.run("fleet", "migrate", "shop", "--back", "--yes").want(t, exitOther, "", "1200 groups is too large")
	s.run("apply", spec).want(t, exitGood, "nothing to change", "")
}
