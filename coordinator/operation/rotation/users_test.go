package rotation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withUsers returns a fixture whose engines validate proposed users immediately, and a map for
// injecting refusals by node.
func withUsers(t *testing.T) (*fixture, map[string]string) {
	f, refuses := newFixture(t), map[string]string{}
	f.edit = func(r *fleet.Report) {
		for i := range r.Instances {
			if why := refuses[r.Node]; why != "silent" {
				r.Instances[i].Users = &fleet.UsersReport{Validated: f.has[r.Node].Users.Copy().Proposal, Refused: why}
			}
		}
	}
	f.report()
	return f, refuses
}

func (f *fixture) apply(without []string, users ...fleet.UserSpec) string {
	f.W.Spec.Spec.Groups[0].Users, f.W.Spec.Spec.Groups[0].OwnUsers = users, new(false)
	return f.ask(fleet.OperationUsers, fleet.Rotation{Without: without})
}

func user(name string) fleet.UserSpec { return fleet.UserSpec{Name: name, Commands: []string{"+get"}} }

// hasUsers checks the user names in the secret and group record, and the removed users.
func (f *fixture) hasUsers(names, gone []string) *fleet.Users {
	f.t.Helper()
	u := f.secrets["main"].Users.Copy()
	if !slices.Equal(fleet.UserNames(u.UserList().Users), names) || !slices.Equal(fleet.UserNames(f.W.Groups["main"].UserList.Users), names) || !slices.Equal(u.Gone, gone) {
		f.t.Fatalf("the secret has %+v and the record %+v, want %v without %v", u, f.W.Groups["main"].UserList, names, gone)
	}
	return u
}

func TestUsersComeAndGo(t *testing.T) {
	f, _ := withUsers(t)
	stored, certified := user("filed"), user("certified")
	stored.Password.File, certified.Certificate = "/f", true
	f.rest(f.apply(nil, stored), fleet.OperationDone, "was not stored with the spec; apply the spec again; no server was changed")
	f.W.Spec.Passwords = map[string]string{"main/filed": "given@k1"}
	f.rest(f.apply(nil, user("a"), stored, certified), fleet.OperationDone, "has the users a, filed, certified")
	first := f.hasUsers([]string{"a", "filed", "certified"}, nil)
	if first.All[0].Sealed == "" || first.All[1].Sealed != "given@k1" || first.All[2].Sealed != "" || first.Change != f.secrets["main"].Changed || first.Proposal != 0 {
		t.Fatalf("%+v", first)
	}
	f.rest(f.apply(nil, user("a")), fleet.OperationDone, "has the users a")
	if u := f.hasUsers([]string{"a"}, []string{"filed", "certified"}); u.All[0].Sealed != first.All[0].Sealed {
		t.Errorf("a user that stays got the password %s", u.All[0].Sealed)
	}
	f.rest(f.apply(nil, user("filed")), fleet.OperationDone, "has the users filed")
	f.hasUsers([]string{"filed"}, []string{"certified", "a"})
	f.rest(f.apply(nil), fleet.OperationDone, "has no application users")
}

func TestUsersAreOnAllOrNone(t *testing.T) {
	f, refuses := withUsers(t)
	refuses["n3"] = "silent"
	id := f.apply(nil, user("a"))
	f.rest(id, fleet.OperationValidating, "waiting for the engine on n3 to validate the users")
	refuses["n2"] = "no such command"
	if op := f.rest(id, fleet.OperationDone, "rejected by n2 (n2: no such command); no server was changed"); !op.Refused || f.secrets["main"].Changed != 0 {
		t.Errorf("refused: %v; the secret: %+v", op.Refused, f.secrets["main"])
	}
	f.hasUsers(nil, nil)

	clear(refuses)
	id = f.apply(nil, user("a"))
	f.step()
	f.stuck["n2"] = true
	f.rest(id, fleet.OperationApplying, "waiting for n2")
	f.stuck["n2"] = false
	f.rest(id, fleet.OperationDone, "has the users a")
}

func TestUsersWaitForANodeThatIsAway(t *testing.T) {
	f, _ := withUsers(t)
	f.Dead["n3"] = true
	f.rest(f.apply([]string{"n3"}, user("a")), fleet.OperationDone, "skipped until their agents reach Consul: n3")
	waiting := f.apply(nil, user("b"))
	f.rest(waiting, fleet.OperationPending, "apply the spec with --without n3")
	f.hasUsers([]string{"a"}, nil)
	f.rest(f.apply([]string{"n3"}, user("b")), fleet.OperationDone, "reach Consul: n3")
	f.rest(waiting, fleet.OperationDone, "took over")
}

// TestUsersWaitForProxies checks that no step takes away a login that a running proxy still uses.
func TestUsersWaitForProxies(t *testing.T) {
	f, _ := withUsers(t)
	proxy := func(alive bool, group string, avoids *bool) fleet.ProxyRecord {
		return fleet.ProxyRecord{Alive: alive,
			Report: fleet.ProxyReport{Groups: []fleet.ProxyGroup{{Group: group, AvoidDefault: avoids}}}}
	}
	avoids := false
	f.W.Proxies = map[string]fleet.ProxyRecord{"p1": proxy(true, "main", &avoids), "stopped": proxy(false, "main", new(false)),
		"elsewhere": proxy(true, "other", new(false))}
	spec := &f.W.Spec.Spec.Groups[0]

	spec.DefaultUser = &fleet.DefaultUserSpec{Commands: []string{"+@all -@dangerous"}}
	id := f.ask(fleet.OperationUsers, fleet.Rotation{})
	f.rest(id, fleet.OperationApplying, "waiting for proxy p1 to receive the group's route from Consul")
	if rules := f.secrets["main"].Users.Default; rules.Restrict() {
		t.Fatalf("the proxy logs in as default, which has the rules %s", rules)
	}
	avoids = true
	f.rest(id, fleet.OperationDone, "has the rules +@all -@dangerous; redfleet logs in with its own users")

	spec.DefaultUser = nil
	id = f.apply(nil)
	f.rest(id, fleet.OperationApplying, "waiting for proxy p1 to receive the group's route from Consul")
	if f.secrets["main"].Users.Own == fleet.NoOwnUsers {
		t.Fatal("the proxy logs in as an internal user, which was removed")
	}
	avoids = false
	f.rest(id, fleet.OperationDone, "has no application users")
}

func TestUsersNeedRedis7(t *testing.T) {
	redis6 := func(r *fleet.Report) { r.Engines = []fleet.EngineReport{{Name: fleet.EngineRedis, Version: "6.2.6"}} }
	f := newFixture(t)
	f.edit = redis6
	f.report()
	f.rest(f.apply(nil, user("a")), fleet.OperationDone, "; nothing was changed")
	f.wants(1, "old@k1", "", "")

	f, _ = withUsers(t) // once it has begun, "nothing was changed" would be untrue
	id := f.apply(nil, user("a"))
	f.step()
	validates := f.edit
	f.edit = func(r *fleet.Report) { validates(r); redis6(r) }
	f.rest(id, fleet.OperationDone, "has the users a")
}

func TestUsersLeaveOutNoNodeThatRuns(t *testing.T) {
	f, _ := withUsers(t)
	f.stuck["n3"] = true
	f.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	f.rest(f.apply([]string{"n3"}, user("a")), fleet.OperationValidating, "start the agent or stop the instances")
}

func TestAUserIsRotatedAlone(t *testing.T) {
	f, _ := withUsers(t)
	f.rest(f.apply(nil, user("a"), user("b")), fleet.OperationDone, "a, b")
	old := f.secrets["main"].Users.All[0].Sealed
	ask := func(how fleet.Rotation) string { return f.ask(how.Kind(), how) }
	has := func(shown, former string) {
		t.Helper()
		s := f.secrets["main"]
		if a := s.Users.Find("a"); a.Sealed != shown || a.Former != former || s.Sealed != "old@k1" || s.Second() != "" || (former != "") != slices.Contains(f.W.Groups["main"].UserList.Rotating, "a") {
			t.Fatalf("%+v in %+v", a, s)
		}
	}
	hour := fleet.Duration(time.Hour)
	f.rest(ask(fleet.Rotation{User: "c", Sealed: "x@k1"}), fleet.OperationDone, "has no user c with a password; nothing was changed")
	f.rest(ask(fleet.Rotation{User: "c"}), fleet.OperationDone, "has no user c with a password; nothing was changed")
	first := ask(fleet.Rotation{User: "a", Sealed: "new@k1", Grace: hour})
	f.rest(first, fleet.OperationGrace, "UTC")
	f.rest(ask(fleet.Rotation{User: "b", Sealed: "other@k1"}), fleet.OperationDone, "user b of group main has one password; no failed logins since the change")
	f.rest(first, fleet.OperationGrace, "UTC")
	has("new@k1", old)
	back := ask(fleet.Rotation{User: "a", Back: true, Grace: hour})
	f.rest(back, fleet.OperationGrace, "UTC")
	has(old, "new@k1")

	clear(f.W.Operations) // as after a recovery
	f.step()
	if op := f.rest("r0", fleet.OperationGrace, "UTC"); op.Kind != fleet.OperationRotateUser || op.Rotation.User != "a" || !op.Rotation.Back {
		t.Fatalf("%+v", op)
	}
	f.rest(f.apply(nil, user("b")), fleet.OperationDone, "has the users b")
	f.rest("r0", fleet.OperationDone, "user a of group main no longer has a password")
}

// TestOwnUsersGoStepByStep checks that no node authenticates as a user that another node lacks.
func TestOwnUsersGoStepByStep(t *testing.T) {
	f, _ := withUsers(t)
	for _, c := range []struct {
		own     bool
		end     fleet.OwnUsers
		message string
	}{{true, fleet.OwnUsersUsed, "redfleet logs in with its own users"}, {false, fleet.NoOwnUsers, "has no application users"}} {
		id := f.apply(nil)
		f.W.Spec.Spec.Groups[0].OwnUsers = &c.own
		f.step()
		f.stuck["n2"] = true
		f.rest(id, fleet.OperationApplying, "waiting for n2")
		if own := f.secrets["main"].OwnUsers(); own != fleet.OwnUsersCreated {
			t.Fatalf("step %d while a node has %d", own, f.has["n2"].OwnUsers())
		}
		f.stuck["n2"] = false
		if f.rest(id, fleet.OperationDone, c.message); f.W.Groups["main"].UserList.Own != c.end {
			t.Fatalf("it ends at step %d", f.W.Groups["main"].UserList.Own)
		}
	}
}

func TestSentinelsRestartForTheFirstUserByCertificate(t *testing.T) {
	f := certified(t)
	has := 99
	f.edit = func(r *fleet.Report) {
		for i := range r.Instances {
			r.Instances[i].Users = &fleet.UsersReport{Validated: f.has[r.Node].Users.Copy().Proposal}
			r.Instances[i].Certificate = &fleet.CertificateReport{Has: has}
		}
	}
	f.report()
	withdrawn := func() int { return f.secrets["main"].TLS.Withdrawn }
	f.rest(f.apply(nil, user("a")), fleet.OperationDone, "has the users a")
	if has = withdrawn(); has != 2 {
		t.Fatalf("a user with a password has the sentinels restart: version %d", has)
	}
	shop := user("shop")
	shop.Certificate = true
	id := f.apply(nil, user("a"), shop)
	f.rest(id, fleet.OperationApplying, "waiting for n1")
	if sec := f.secrets["main"]; withdrawn() != sec.Users.Change || f.W.Groups["main"].Certified.Changed != sec.Users.Change {
		t.Fatalf("%+v, with the users of version %d", sec.TLS, sec.Users.Change)
	}
	has = 99
	f.report()
	f.rest(id, fleet.OperationDone, "has the users a, shop")
	was := withdrawn()
	if f.rest(f.apply(nil, user("a")), fleet.OperationDone, "has the users a"); withdrawn() == was {
		t.Error("the last such user went, and the sentinels still log certificates in")
	}
}

// TestShortestGrace checks that a user briefly keeps both passwords even without a grace period, so
// that proxies can catch up.
func TestShortestGrace(t *testing.T) {
	for name, want := range map[string]int{"a": 3, "": 1} {
		f, _ := withUsers(t)
		f.rest(f.apply(nil, user("a")), fleet.OperationDone, "a")
		how := fleet.Rotation{User: name, Sealed: "new@k1"}
		id, seconds := f.ask(how.Kind(), how), 0
		for range 30 {
			if f.step(); f.W.Operations[id].Phase == fleet.OperationGrace {
				seconds++
			}
		}
		if seconds != want {
			t.Errorf("user %q: the grace period lasted %d s, want %d", name, seconds, want)
		}
	}
}

func TestCertificateUsersNeedTheAdoptedCARevoked(t *testing.T) {
	f, _ := withUsers(t)
	sec, certified := f.secrets["main"], user("certified")
	sec.TLS = &fleet.Certificates{Clients: []fleet.ClientCertificate{{Name: fleet.AdoptedCA}}}
	f.secrets["main"], certified.Certificate = sec, true
	f.rest(f.apply(nil, certified), fleet.OperationDone, "tls revoke main redfleet-adopted-ca; no server was changed")
	f.hasUsers(nil, nil)
	f.rest(f.apply(nil, user("a")), fleet.OperationDone, "has the users a")
}
