//go:build long

package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/redfleet/redfleet/admin/ops"
	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/dcs/policy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestMaintenanceLong runs drain, undrain and failover --to against a default-deny Consul. The
// failover also runs with a group token.
func TestMaintenanceLong(t *testing.T) {
	t.Parallel()
	acl := consultest.StartACL(t)
	f := fleettest.Guarded(t, &fleettest.Nets{}, acl, "shop", nil)
	spec := f.Spec(3, func(g *fleet.GroupSpec) { g.Sentinel.DownAfter, g.Prefer = fleet.Duration(30*time.Second), "n1" })
	spec.Groups = append(spec.Groups, fleet.GroupSpec{Name: "scratch", Engine: spec.Groups[0].Engine, Topology: fleet.Replication, Nodes: []string{"n1"}, Port: 7000})
	f.Apply(fleet.SpecRecord{Spec: spec.WithDefaults()})
	coordinator := f.StartCoordinator(1, nil)
	for i := range 3 {
		f.StartAgent(i+1, nil)
	}
	with := func(rules string) func(...string) outcome {
		token := acl.TokenFile(t, rules)
		return func(args ...string) outcome {
			o := redfleet(t, append(args, "--consul", acl.Addr, "--token-file", token, "--fleet", "shop")...)
			t.Logf("$ redfleet %q: %d\n%s%s", args, o.code, o.stderr, o.stdout)
			return o
		}
	}
	whole, team := with(policy.Operator("shop", operatorsNode()).HCL()), with(`key_prefix "redfleet/shop.groups/main/" { policy = "write" }`)
	to := func(node string) outcome {
		return whole("failover", "main", "--to", node, "--yes", "--key", f.KeyFile())
	}
	whole("verify", "--wait").want(t, exitGood, "", "")

	whole("drain", "n11").want(t, exitUsage, "", `did you mean "n1"?`)
	whole("drain", "n1", "--skip", "scrach").want(t, exitUsage, "", `did you mean "scratch"?`)
	whole("drain", "n1", "--deadline", "0s").want(t, exitUsage, "", "--deadline")
	whole("drain", "n1").want(t, exitOther, "", "scratch: no copy of its data would be left")
	whole("drain", "n1", "--skip", "scratch").want(t, exitGood, "n1 is safe to shut down; masters moved: main to n", "")
	whole("status").want(t, exitGood, "n1 is drained", "")
	whole("nodes").want(t, exitGood, "ok, drained", "")
	whole("verify", "--wait").want(t, exitGood, "n1 was drained by ", "")
	var refused ops.DrainResult
	if o := whole("drain", "n2", "-o", "json"); json.Unmarshal([]byte(o.stdout), &refused) != nil || o.code != exitOther || refused.Done || refused.Operation != "" {
		t.Errorf("a second node: %+v", o)
	}
	to("n1").want(t, exitOther, "", "n1 is drained")
	team("verify", "main", "--wait").want(t, exitGood, "", "") // the per-group copy lags slightly
	team("failover", "main", "--to", "n1", "--yes").want(t, exitOther, "", "n1 is drained")
	whole("undrain", "n1").want(t, exitGood, "is back in service", "")

	to("n9").want(t, exitUsage, "", "its servers are on n1, n2, n3")
	to("").want(t, exitUsage, "", "--to is empty")
	whole("failover", "main", "--from", "n2", "--to", "n1").want(t, exitUsage, "", "not both")
	team("failover", "main", "--to", "n1", "--yes").want(t, exitGood, "and is now on n1", "")
	team("verify", "main", "--wait").want(t, exitGood, "", "")
	team("failover", "main", "--to", "n1").want(t, exitGood, "the master is already on n1", "")
	to("n1").want(t, exitGood, "the master is already on n1", "")
	to("n3").want(t, exitGood, "the master was on n1 and is now on n3", "")

	errtest.Must(t, coordinator.Stop())
	to("n2").want(t, exitOther, "", "a switchover to n2 needs a coordinator")
	whole("drain", "n2", "--deadline", "1s").want(t, exitUnreachable, "", "it was withdrawn")
}
