package adopt

import (
	"cmp"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// introducePassword relies on a server without a password accepting any password that comes with a user name.
const introducePassword = "setting a password locks out clients that do not send it, so first configure every client " +
	"with the user name default and the new password, which works already (a password without the name does not). " +
	"Then run `CONFIG SET masteruser default` and `CONFIG SET masterauth PASSWORD` on every server, and " +
	"`SENTINEL SET NAME auth-user default auth-pass PASSWORD` on every sentinel. Last, run " +
	"`CONFIG SET requirepass PASSWORD` and `CONFIG REWRITE` on every server"

// checkPasswords checks that all servers use one password, or that none has any.
func (s *search) checkPasswords() {
	if s.isOpen() {
		s.checkOpen()
		return
	}
	want := s.suppliedDigest()
	for _, i := range s.servers {
		if i.Redis == nil {
			continue
		}
		if want == "" {
			want = i.Password
		}
		switch {
		case i.Password == "":
			s.refuse("%s on %s has no password, unlike other servers of the group; %s", i.Unit, i.node, introducePassword)
		case i.ownKey:
			s.refuse("%s uses a node key, so the password of %s cannot be compared with the others; give the node the fleet key "+
				"until the group is adopted", i.node, i.Unit)
		case i.Password != want && len(s.ask.Passwords) > 0:
			s.refuse("the password of %s on %s does not match the given password", i.Unit, i.node)
		case i.Password != want:
			s.refuse("the password of %s on %s differs from the other servers; make it the same (CONFIG SET requirepass and masterauth, CONFIG REWRITE)", i.Unit, i.node)
		case i.Redis.MasterUser != "":
			if !s.acceptsLogin(i.Redis.MasterUser, i.Redis.MasterAuth) {
				s.refuse("masterauth of %s on %s is not a password of its masteruser %q, so it could not replicate from a new master: run "+
					"CONFIG SET masterauth and CONFIG REWRITE", i.Unit, i.node, i.Redis.MasterUser)
			}
		case i.Redis.MasterAuth != i.Password:
			s.refuse("masterauth of %s on %s does not match the group's password, so it could not replicate from a new master: run "+
				"CONFIG SET masterauth and CONFIG REWRITE", i.Unit, i.node)
		}
	}
	s.out.Password = want
}

// isOpen reports whether the group's servers require no password.
func (s *search) isOpen() bool {
	return slices.ContainsFunc(s.servers, func(i nodeInstance) bool { return i.Redis != nil }) &&
		!slices.ContainsFunc(s.servers, func(i nodeInstance) bool { return i.Password != "" })
}

func (s *search) checkOpen() {
	if !s.ask.AllowNoPassword {
		s.refuse("the servers have no password; add --allow-no-password to adopt them as they are, which does not affect " +
			"clients, and introduce a password afterwards")
	}
	s.warn("%s", fleet.OpenWarning)
	for _, i := range s.servers {
		if i.Redis != nil && i.Redis.MasterUser == "" && i.Redis.MasterAuth != "" {
			s.refuse("%s on %s has a masterauth, which a master without a password rejects: run CONFIG SET masterauth \"\" and "+
				"CONFIG REWRITE", i.Unit, i.node)
		}
	}
}

// suppliedDigest returns the supplied password digest that a server uses, or else the first.
func (s *search) suppliedDigest() string {
	for _, i := range s.servers {
		if slices.Contains(s.ask.Passwords, i.Password) {
			return i.Password
		}
	}
	return cmp.Or(s.ask.Passwords...)
}
