package specdiff

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess/assesstest"
	"github.com/redfleet/redfleet/coordinator/plan"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

func user(name, command string) fleet.UserSpec {
	return fleet.UserSpec{Name: name, Commands: []string{command}, Password: fleet.PasswordSpec{Generate: true}}
}

// withUsers returns a serving group with the given users in its spec and on its servers.
func withUsers(spec, has []fleet.UserSpec) fleet.State {
	state := assesstest.Healthy(fleet.Sentinel, 3)
	for _, g := range state.Goals {
		for i := range g.Instances {
			g.Instances[i].Engine, g.Instances[i].Service = fleet.EngineRedis, state.Spec.Spec.Groups[0].Service
		}
	}
	state.Spec.Spec.Groups[0].Users, state.Spec.Spec.Groups[0].OwnUsers = spec, new(false)
	assesstest.EditGroup(state, func(g *fleet.Group) { g.UserList.Users = has })
	return state
}

// TestUsersAreHeldAgainstTheServers checks that users are compared with the servers, since the
// stored spec may have rejected users.
func TestUsersAreHeldAgainstTheServers(t *testing.T) {
	type users = []fleet.UserSpec
	a, b, other := user("a", "+get"), user("b", "+set"), user("a", "+del")
	for name, c := range map[string]struct {
		spec, has, next users
		asks            bool
		lines           string
	}{
		"in another order":    {users{a, b}, users{a, b}, users{b, a}, false, ""},
		"one comes":           {users{a}, users{a}, users{a, b}, true, "user.b: not set → +set (applied with ACL"},
		"one goes":            {users{a, b}, users{a, b}, users{a}, true, "user.b: +set → not set (" + removesUser},
		"never created":       {users{a, b}, users{a}, users{a}, false, "user.b: +set → not set (only the spec"},
		"other rights":        {users{a}, users{a}, users{other}, true, `user.a.commands: ["+get"] → ["+del"] (applied with ACL`},
		"refused, once more":  {users{other}, users{a}, users{other}, true, `user.a.commands: ["+get"] → ["+del"] (applied with ACL`},
		"refused, taken back": {users{other}, users{a}, users{a}, false, `user.a.commands: ["+del"] → ["+get"] (only the spec`},
	} {
		state := withUsers(c.spec, c.has)
		spec := state.Spec.Spec.WithDefaults()
		spec.Groups[0].Users = c.next
		p, got := Compare(spec, state, plan.DeployedSpecs(state)), ""
		for _, l := range p.Lines(state, nil) {
			got += fmt.Sprintf("%s (%s)\n", l.Change(), l.Reason)
			if l.Destructive != (l.Reason == removesUser) {
				t.Errorf("%s: Destructive is %v for %s", name, l.Destructive, got)
			}
		}
		if !strings.HasPrefix(got, c.lines) || strings.Count(got, "\n") != min(1, len(c.lines)) || (len(p.Users) == 1) != c.asks || p.Restated != (c.lines != "") || len(p.Keep) != 1 {
			t.Errorf("%s: the lines are\n%sof %+v", name, got, p)
		}
	}
}

func TestUsersFromFiles(t *testing.T) {
	key, err := secret.GenerateKey()
	errtest.Must(t, err)
	p := Plan{Files: func(path string) ([]byte, error) { return []byte(path[1:]), nil }}
	inUse, _ := secret.NewPassword("one")
	sealed, _ := secret.Encrypt(key.Recipient(), inUse)
	seal := func(file string) (map[string]string, error) {
		had, added := fleet.UserSpec{Name: "had", Password: fleet.PasswordSpec{File: file}}, fleet.UserSpec{Name: "added", Password: fleet.PasswordSpec{File: "/two"}}
		state := withUsers([]fleet.UserSpec{had, added, user("made", "+get")}, nil)
		state.Spec.Passwords = map[string]string{"main": "the group's", "main/gone": "x", "main/had": "x"}
		return state.Spec.Passwords, p.EncryptUserPasswords(state.Spec, state, func() (secret.Key, error) { return key, nil }, func(group string) (fleet.Secret, error) {
			return fleet.Secret{Group: group, Users: &fleet.Users{All: []fleet.User{{UserSpec: had, Sealed: sealed}}}}, nil
		})
	}
	got, err := seal("/one")
	if added, _ := key.Decrypt(got["main/added"], ""); err != nil || len(got) != 2 || got["main"] == "" || added.Reveal() != "two" {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := seal("/another"); err == nil || !strings.Contains(err.Error(), "rotate main --user had --password-file /another") {
		t.Errorf("another password in the file: %v", err)
	}
}

func TestPasswordFileOfAdoptedUser(t *testing.T) {
	key, _ := secret.GenerateKey()
	u := fleet.UserSpec{Name: "app", Password: fleet.PasswordSpec{File: filepath.Join(t.TempDir(), "password")}}
	sealed, err := secret.Encrypt(key.Recipient(), secret.Hashed(secret.Hash("right-password"), secret.Hash("second")))
	sec := fleet.Secret{Users: &fleet.Users{All: []fleet.User{{UserSpec: u, Sealed: sealed}}}}
	for text, matches := range map[string]bool{"right-password": true, "wrong-password": false} {
		errtest.Must(t, errors.Join(err, os.WriteFile(u.Password.File, []byte(text), 0o600)))
		_, err := encryptUserPassword(u, sec, func() (secret.Key, error) { return key, nil }, Plan{}.Files)
		if (err == nil) != matches {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// TestOnlyAnOpenGroupStaysOpen checks that no spec can open a new or a closed group.
func TestOnlyAnOpenGroupStaysOpen(t *testing.T) {
	for _, stage := range []fleet.Openness{fleet.DefaultOpen, fleet.DefaultClosing, ""} {
		state := withUsers(nil, nil)
		assesstest.EditGroup(state, func(g *fleet.Group) { g.UserList.Open = stage })
		state.Spec.Spec.Groups[0].DefaultUser = &fleet.DefaultUserSpec{Open: true}
		next := state.Spec.Spec
		if p := Compare(next, state, nil); (len(p.Refused) == 0) != (stage == fleet.DefaultOpen) {
			t.Errorf("at the stage %q: refused %q", stage, p.Refused)
		}
		if p := Compare(next, fleet.State{}, nil); len(p.Refused) != 1 {
			t.Errorf("a new group: refused %q", p.Refused)
		}
	}
}
