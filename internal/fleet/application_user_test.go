package fleet

import "testing"

func TestRecognizingTheApplicationUser(t *testing.T) {
	adding := func(rules string) func(*UserSpec) {
		return func(u *UserSpec) { u.Commands = append(u.Commands, rules) }
	}
	for name, c := range map[string]struct {
		edit               func(*UserSpec)
		handedOut, guarded bool
	}{
		"as init writes it":     {func(*UserSpec) {}, true, true},
		"with further rules":    {adding("-flushall +slowlog"), true, true},
		"with fewer keys":       {func(u *UserSpec) { u.Keys = []string{"~cart:*"} }, true, true},
		"with fewer channels":   {func(u *UserSpec) { u.Channels = []string{"&news"} }, true, false},
		"without Pub/Sub":       {adding("-@PubSub"), true, false},
		"without fast commands": {adding("-@fast"), true, false},
		"without any command":   {adding("nocommands"), true, false},
		"allowed to publish":    {adding("+publish"), true, false},
		"a copy":                {func(u *UserSpec) { u.Name = "billing" }, false, true},
		"with a certificate":    {func(u *UserSpec) { u.Certificate = true }, false, true},
		"another user named so": {func(u *UserSpec) { u.Commands = []string{"+@read"} }, false, false},
		"an adopted user":       {func(u *UserSpec) { u.Commands = []string{"+@all -@admin +slaveof +role"} }, false, false},
	} {
		u := ApplicationUser()
		c.edit(&u)
		handedOut, guard := UserList{Users: []UserSpec{u}}.UserForApplications(), u.SentinelChannelGuard()
		if (handedOut == "app") != c.handedOut || (guard != nil) != c.guarded {
			t.Errorf("%s: applications get the user %q, and the guard is %q", name, handedOut, guard)
		}
	}
}
