//go:build long

package roles

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/e2e/loopback/fleettest"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// ownSpec returns the spec of group main with the given directive.
func (s *site) ownSpec(directive string) string {
	text := s.wantExit(s.createToken("viewer", "main"), 0, `name = "main"`, "spec", "show")
	if strings.Contains(text, "other") {
		s.t.Errorf("the viewer of main is shown\n%s", text)
	}
	text, _, _ = strings.Cut(text, "[group.config]")
	return text + "\n[group.config]\n" + directive + "\n"
}

// ownGroup checks that changes by group roles reach the servers and are attributed in the audit
// log.
func (s *site) ownGroup() {
	admin, operator := s.createToken("admin", "main"), s.createToken("operator", "shards")
	s.wantExit(admin, 0, "admin of group main: status,", "role", "show")
	s.wantExit(admin, 1, "config.maxmemory requires the admin role for the whole fleet", "apply", s.WriteFile("more.toml", s.ownSpec(`maxmemory = "1gb"`)), "--yes")
	s.wantExit(admin, 0, "is verified: main", "apply", s.WriteFile("own.toml", s.ownSpec(`timeout = "66"`)), "--yes", "--wait")
	if got, err := s.Redis(1).ConfigGet(s.t.Context(), "timeout"); err != nil || got["timeout"] != "66" {
		s.t.Errorf("the server on n1 has %v: %v", got, err)
	}
	s.must("apply", s.WriteFile("all.toml", strings.Replace(s.must("spec", "show"), "66", "55", 1)+"\n"), "--yes", "--wait") // for spec diff and revert
	s.wantExit(operator, 0, "shard 2", "failover", "shards", "--shard", "2", "--yes")
	s.must("failover", "shards", "--shard", "2", "--yes") // switch back, or the coordinator would spread the masters during later cases
	s.wantExit(s.createToken("operator", "main"), 0, "", "restart", "main", "--yes", "--soak", "0", "--skip-gate", "fsync,latency,disk,memory", "--wait")

	var log audit.Log
	s.JSON(&log, "audit")
	for who, command := range map[string]string{admin.name: "apply", operator.name: "failover", "operator of main": "restart"} {
		named := slices.DeleteFunc(slices.Clone(log.Entries), func(a fleet.Audit) bool { return !strings.Contains(a.Who, who) })
		if len(named) != 1 || named[0].Name != command || len(named[0].Operations) != 1 {
			s.t.Errorf("of %s the audit log has %+v", who, named)
		}
	}
}

// forgeries checks that Consul or the coordinator rejects direct writes that exceed a token's role.
func (s *site) forgeries() {
	s.waitIdle()
	ctx, k := s.t.Context(), s.Keys
	state, err := s.World(ctx)
	errtest.Must(s.t, err)
	lease, _, err := s.Client.Get(ctx, k.Lease())
	errtest.Must(s.t, err)
	was, _ := state.Spec.Spec.Group("main")
	asks := func(kind fleet.OperationKind, groups ...string) fleet.Submission {
		how := fleet.Rollout{Deadline: fleet.Duration(time.Minute), MaxUnavailable: 1}
		return fleet.Submission{Format: fleet.Format, Term: lease.Session, Request: &fleet.Operation{Kind: kind, Groups: groups, Node: "n2", Rollout: how, Rotation: fleet.Rotation{Back: true}}}
	}
	sets := func(edit func(*fleet.GroupSpec)) fleet.Submission {
		ask := asks(fleet.OperationSettings, "main")
		ask.Settings = &fleet.SubmittedSettings{Was: was, Next: was}
		edit(&ask.Settings.Next)
		return ask
	}
	never := []fleet.Submission{asks(fleet.OperationRemove, "main"), asks(fleet.OperationReplace, "main"), asks(fleet.OperationRekey), asks(fleet.OperationRepair, "shards"),
		sets(func(g *fleet.GroupSpec) { g.Config = fleet.Directives{"enable-module-command": {"yes"}} }), sets(func(g *fleet.GroupSpec) { g.Port++ })}
	ofAdmin := []fleet.Submission{asks(fleet.OperationRotate, "main"), sets(func(g *fleet.GroupSpec) { g.Config = fleet.Directives{"timeout": {"1"}} })}
	ofFleet := []fleet.Submission{asks(fleet.OperationDrain), asks(fleet.OperationRollout, "shards"), asks(fleet.OperationRotate, "other")}
	operators, own, admins := fleet.Inbox{}, fleet.Inbox{Group: "main"}, fleet.Inbox{Group: "main", Admin: true}
	before := s.state()
	for _, c := range []struct {
		aclToken
		desks map[fleet.Inbox][]fleet.Submission
	}{
		{s.createToken("viewer", ""), nil},
		{s.createToken("viewer", "main"), nil},
		{s.createToken("operator", ""), map[fleet.Inbox][]fleet.Submission{operators: slices.Concat(never, ofAdmin)}},
		{s.createToken("operator", "main"), map[fleet.Inbox][]fleet.Submission{own: slices.Concat(never, ofAdmin, ofFleet)}},
		{s.createToken("admin", "main"), map[fleet.Inbox][]fleet.Submission{own: ofAdmin, admins: slices.Concat(never, ofFleet)}},
	} {
		client, err := s.Client.As(c.secret)
		errtest.Must(s.t, err)
		id := ulid.Make().String()
		keys := []string{k.Spec(), k.SpecPart("main/x"), k.Operation(id), k.Secret("main"), k.Group("main"), k.Goal("n1"), k.Control(), k.Lease(), k.Drill(), k.Claim("main"),
			k.Route("main"), k.Proxy("app1"), k.Audit() + id, k.Revisions() + "1", k.GroupPrefixes(), k.GroupView("other")}
		for _, i := range []fleet.Inbox{operators, own, admins, {Group: "other"}, {Group: "other", Admin: true}} {
			if c.desks[i] == nil {
				keys = append(keys, k.Inbox(i)+id)
			}
		}
		for _, key := range keys {
			if _, err := client.Txn(ctx, consul.Set(key, []byte("{}"))); !errors.Is(err, consul.ErrDenied) {
				s.t.Fatalf("%s writes %s: %v", c.name, key, err)
			}
		}
		if _, _, err := client.Get(ctx, k.Secret("main")); errors.Is(err, consul.ErrDenied) == (c.name == "admin of main") {
			s.t.Errorf("%s reads the sealed password: %v", c.name, err)
		}
		s.checkRefused(client, c.name, c.desks)
	}
	if after := s.state(); !maps.Equal(before, after) {
		s.t.Errorf("forgeries have changed Consul:\n%s", cmp.Diff(before, after))
	}
}

// checkRefused writes submissions to their inboxes and checks that each is refused.
func (s *site) checkRefused(client *consul.Client, who string, desks map[fleet.Inbox][]fleet.Submission) {
	left := map[string]string{}
	for inbox, asks := range desks {
		for _, ask := range asks {
			key := s.Keys.Inbox(inbox) + ulid.Make().String()
			value, _ := json.Marshal(ask) // records always encode
			_, err := client.Txn(s.t.Context(), consul.Set(key, value))
			errtest.Must(s.t, err)
			left[key] = string(value)
		}
	}
	for key, ask := range left {
		waittest.NoError(s.t, time.Minute, func() error {
			var answer fleet.Receipt
			e, _, err := client.Get(s.t.Context(), key)
			return fleettest.Expect(errors.Join(err, json.Unmarshal(e.Value, &answer)) == nil && answer.Refused != "", "the request %s of %s was not refused: %s", ask, who, e.Value)
		})
		s.write(consul.Delete(key))
	}
}
