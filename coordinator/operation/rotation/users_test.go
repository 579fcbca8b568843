package rotation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// withUsers returns a town whose engines validate proposed users immediately, and a map for
// injecting refusals by node.
func withUsers(t *testing.T) (*town, map[string]string) {
	to, refuses := newTown(t), map[string]string{}
	to.edit = func(r *fleet.Report) {
		r.KnowsTLS = true
		for i := range r.Instances {
			if why := refuses[r.Node]; why != "silent" {
				r.Instances[i].Users = &fleet.UsersReport{Judged: to.has[r.Node].Users.Copy().Proposal, Refused: why}
			}
		}
	}
	to.report()
	return to, refuses
}

func (to *town) apply(without []string, users ...fleet.UserSpec) string {
	to.W.Spec.Spec.Groups[0].Users, to.W.Spec.Spec.Groups[0].OwnUsers = users, new(false)
	return to.ask(fleet.OperationUsers, fleet.Rotation{Without: without})
}

func user(name string) fleet.UserSpec { return fleet.UserSpec{Name: name, Commands: []string{"+get"}} }

// hasUsers checks the user names in the secret and group record, and the removed users.
func (to *town) hasUsers(names, gone []string) *fleet.Users {
	to.t.Helper()
	u := to.secrets["main"].Users.Copy()
	if !slices.Equal(fleet.UserNames(u.UserList().Users), names) || !slices.Equal(fleet.UserNames(to.W.Groups["main"].Roster.Users), names) || !slices.Equal(u.Gone, gone) {
		to.t.Fatalf("the secret has %+v and the record %+v, want %v without %v", u, to.W.Groups["main"].Roster, names, gone)
	}
	return u
}

func TestUsersComeAndGo(t *testing.T) {
	to, _ := withUsers(t)
	filed, certified := user("filed"), user("certified")
	filed.Password.File, certified.Certificate = "/f", true
	to.rest(to.apply(nil, filed), fleet.OperationDone, "was not stored with the spec; apply the spec again; no server was changed")
	to.W.Spec.Passwords = map[string]string{"main/filed": "given@k1"}
	to.rest(to.apply(nil, user("a"), filed, certified), fleet.OperationDone, "has the users a, filed, certified")
	first := to.hasUsers([]string{"a", "filed", "certified"}, nil)
	if first.All[0].Sealed == "" || first.All[1].Sealed != "given@k1" || first.All[2].Sealed != "" || first.Change != to.secrets["main"].Changed || first.Proposal != 0 {
		t.Fatalf("%+v", first)
	}
	to.rest(to.apply(nil, user("a")), fleet.OperationDone, "has the users a")
	if u := to.hasUsers([]string{"a"}, []string{"filed", "certified"}); u.All[0].Sealed != first.All[0].Sealed {
		t.Errorf("a user that stays got the password %s", u.All[0].Sealed)
	}
	to.rest(to.apply(nil, user("filed")), fleet.OperationDone, "has the users filed")
	to.hasUsers([]string{"filed"}, []string{"certified", "a"})
	to.rest(to.apply(nil), fleet.OperationDone, "has no application users")
}

func TestUsersAreOnAllOrNone(t *testing.T) {
	to, refuses := withUsers(t)
	refuses["n3"] = "silent"
	id := to.apply(nil, user("a"))
	to.rest(id, fleet.OperationValidating, "waiting for the engine on n3 to validate the users")
	refuses["n2"] = "no such command"
	if r := to.rest(id, fleet.OperationDone, "rejected by n2 (n2: no such command); no server was changed"); !r.Refused || to.secrets["main"].Changed != 0 {
		t.Errorf("refused: %v; the secret: %+v", r.Refused, to.secrets["main"])
	}
	to.hasUsers(nil, nil)

	clear(refuses)
	id = to.apply(nil, user("a"))
	to.step()
	to.stuck["n2"] = true
	to.rest(id, fleet.OperationApplying, "waiting for n2")
	to.stuck["n2"] = false
	to.rest(id, fleet.OperationDone, "has the users a")
}

func TestUsersWaitForANodeThatIsAway(t *testing.T) {
	to, _ := withUsers(t)
	to.Dead["n3"] = true
	to.rest(to.apply([]string{"n3"}, user("a")), fleet.OperationDone, "skipped until their agents reach Consul: n3")
	waiting := to.apply(nil, user("b"))
	to.rest(waiting, fleet.OperationPending, "apply the spec with --without n3")
	to.hasUsers([]string{"a"}, nil)
	to.rest(to.apply([]string{"n3"}, user("b")), fleet.OperationDone, "reach Consul: n3")
	to.rest(waiting, fleet.OperationDone, "took over")
}

func TestUsersNeedNewAgents(t *testing.T) {
	to := newTown(t)
	to.rest(to.apply(nil, user("a")), fleet.OperationDone, "on n1, n2, n3 runs an older version: upgrade it first; nothing was changed")
	to.wants(1, "old@k1", "", "")

	to, _ = withUsers(t) // once it has begun, "nothing was changed" would be untrue
	id := to.apply(nil, user("a"))
	to.step()
	judges := to.edit
	to.edit = func(r *fleet.Report) { judges(r); r.KnowsTLS = false }
	to.rest(id, fleet.OperationDone, "has the users a")
}

func TestUsersLeaveOutNoNodeThatRuns(t *testing.T) {
	to, _ := withUsers(t)
	to.stuck["n3"] = true
	to.W.Silent = map[string]fleet.MissedCheck{fleet.QualifiedID("n3", "redis-main-6379"): {Why: "no answer", Index: 1 << 40}}
	to.rest(to.apply([]string{"n3"}, user("a")), fleet.OperationValidating, "start the agent or stop the instances")
}

func TestAUserIsRotatedAlone(t *testing.T) {
	to, _ := withUsers(t)
	to.rest(to.apply(nil, user("a"), user("b")), fleet.OperationDone, "a, b")
	old := to.secrets["main"].Users.All[0].Sealed
	ask := func(how fleet.Rotation) string { return to.ask(how.Kind(), how) }
	has := func(shown, former string) {
		t.Helper()
		s := to.secrets["main"]
		if a := s.Users.Find("a"); a.Sealed != shown || a.Former != former || s.Sealed != "old@k1" || s.Second() != "" || (former != "") != slices.Contains(to.W.Groups["main"].Roster.Rotating, "a") {
			t.Fatalf("%+v in %+v", a, s)
		}
	}
	hour := fleet.Duration(time.Hour)
	to.rest(ask(fleet.Rotation{User: "c", Sealed: "x@k1"}), fleet.OperationDone, "has no user c with a password; nothing was changed")
	to.rest(ask(fleet.Rotation{User: "c"}), fleet.OperationDone, "has no user c with a password; nothing was changed")
	first := ask(fleet.Rotation{User: "a", Sealed: "new@k1", Grace: hour})
	to.rest(first, fleet.OperationGrace, "UTC")
	to.rest(ask(fleet.Rotation{User: "b", Sealed: "other@k1"}), fleet.OperationDone, "user b of group main has one password; no failed logins since the change")
	to.rest(first, fleet.OperationGrace, "UTC")
	has("new@k1", old)
	back := ask(fleet.Rotation{User: "a", Back: true, Grace: hour})
	to.rest(back, fleet.OperationGrace, "UTC")
	has(old, "new@k1")

	clear(to.W.Requests) // as after a recovery
	to.step()
	if r := to.rest("r0", fleet.OperationGrace, "UTC"); r.Kind != fleet.OperationRotateUser || r.Rotation.User != "a" || !r.Rotation.Back {
		t.Fatalf("%+v", r)
	}
	to.rest(to.apply(nil, user("b")), fleet.OperationDone, "has the users b")
	to.rest("r0", fleet.OperationDone, "user a of group main no longer has a password")
}

// TestOwnUsersGoStepByStep checks that no node authenticates as a user that another node lacks.
func TestOwnUsersGoStepByStep(t *testing.T) {
	to, _ := withUsers(t)
	for _, c := range []struct {
		own  bool
		end  fleet.OwnUsers
		says string
	}{{true, fleet.OwnUsersUsed, "redfleet logs in with its own users"}, {false, fleet.NoOwnUsers, "has no application users"}} {
		id := to.apply(nil)
		to.W.Spec.Spec.Groups[0].OwnUsers = &c.own
		to.step()
		to.stuck["n2"] = true
		to.rest(id, fleet.OperationApplying, "waiting for n2")
		if own := to.secrets["main"].OwnUsers(); own != fleet.OwnUsersMade {
			t.Fatalf("step %d while a node has %d", own, to.has["n2"].OwnUsers())
		}
		to.stuck["n2"] = false
		if to.rest(id, fleet.OperationDone, c.says); to.W.Groups["main"].Roster.Own != c.end {
			t.Fatalf("it ends at step %d", to.W.Groups["main"].Roster.Own)
		}
	}
}

func TestSentinelsRestartForTheFirstUserByCertificate(t *testing.T) {
	to := certified(t)
	has := 99
	to.edit = func(r *fleet.Report) {
		r.KnowsTLS = true
		for i := range r.Instances {
			r.Instances[i].Users = &fleet.UsersReport{Judged: to.has[r.Node].Users.Copy().Proposal}
			r.Instances[i].Certificate = &fleet.CertificateReport{Has: has}
		}
	}
	to.report()
	withdrawn := func() int { return to.secrets["main"].TLS.Withdrawn }
	to.rest(to.apply(nil, user("a")), fleet.OperationDone, "has the users a")
	if has = withdrawn(); has != 2 {
		t.Fatalf("a user with a password has the sentinels restart: version %d", has)
	}
	shop := user("shop")
	shop.Certificate = true
	id := to.apply(nil, user("a"), shop)
	to.rest(id, fleet.OperationApplying, "waiting for n1")
	if sec := to.secrets["main"]; withdrawn() != sec.Users.Change || to.W.Groups["main"].Certified.Changed != sec.Users.Change {
		t.Fatalf("%+v, with the users of version %d", sec.TLS, sec.Users.Change)
	}
	has = 99
	to.report()
	to.rest(id, fleet.OperationDone, "has the users a, shop")
	was := withdrawn()
	if to.rest(to.apply(nil, user("a")), fleet.OperationDone, "has the users a"); withdrawn() == was {
		t.Error("the last such user went, and the sentinels still log certificates in")
	}
}

// TestShortestGrace checks that a user briefly keeps both passwords even without a grace period, so
// that proxies can catch up.
func TestShortestGrace(t *testing.T) {
	for name, want := range map[string]int{"a": 3, "": 1} {
		to, _ := withUsers(t)
		to.rest(to.apply(nil, user("a")), fleet.OperationDone, "a")
		how := fleet.Rotation{User: name, Sealed: "new@k1"}
		id, seconds := to.ask(how.Kind(), how), 0
		for range 30 {
			if to.step(); to.W.Requests[id].Phase == fleet.OperationGrace {
				seconds++
			}
		}
		if seconds != want {
			t.Errorf("user %q: the grace period lasted %d s, want %d", name, seconds, want)
		}
	}
}

func TestCertificateUsersNeedTheAdoptedCARevoked(t *testing.T) {
	to, _ := withUsers(t)
	sec, certified := to.secrets["main"], user("certified")
	sec.TLS = &fleet.Certificates{Clients: []fleet.ClientCertificate{{Name: fleet.AdoptedCA}}}
	to.secrets["main"], certified.Certificate = sec, true
	to.rest(to.apply(nil, certified), fleet.OperationDone, "tls revoke main redfleet-adopted-ca; no server was changed")
	to.hasUsers(nil, nil)
	to.rest(to.apply(nil, user("a")), fleet.OperationDone, "has the users a")
}
