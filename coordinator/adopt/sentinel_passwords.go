package adopt

import (
	"slices"
)

// sameSentinelPassword names the user line too, because a sentinel writes one that overrides requirepass.
const sameSentinelPassword = "make them the same: stop one at a time, change its requirepass line, remove its user default line, " +
	"and start it. Its clients must then send that password"

// checkSentinelPasswords checks that the sentinels authenticate with the servers' password, and
// all require the same password or none.
func (s *search) checkSentinelPasswords() {
	want, required := s.out.Password, s.sentinels[0].Password
	open := required == ""
	// Without a server's password to compare with, advice to change auth-pass could break a working login.
	known := slices.ContainsFunc(s.servers, func(i nodeInstance) bool { return i.Redis != nil && i.Password != "" })
	for _, v := range s.sentinels {
		switch {
		case (v.Password == "") != open:
			s.refuse("some sentinels require a password and some do not; %s", sameSentinelPassword)
		case v.Password != required:
			s.refuse("the sentinels on %s and %s require different passwords; %s", s.sentinels[0].node, v.node, sameSentinelPassword)
		}
		if known && (v.AuthUser == "" && v.AuthPass != want || v.AuthUser != "" && !s.acceptsLogin(v.AuthUser, v.AuthPass)) {
			s.refuse("the sentinel on %s has an auth-pass for %s in its file that does not match the servers' password: run SENTINEL SET %s auth-pass …", v.node, s.ask.MasterName, s.ask.MasterName)
		}
	}
	if open {
		s.warn("the sentinels have no password, and adoption does not set one: anyone who can reach them can trigger a failover")
	} else if required != want {
		s.keepSentinelPassword(required)
	}
}

// keepSentinelPassword records that the sentinels have a separate password. Their agents will add the group's password
// to it, so that redfleet and its proxies log in as in any other group.
func (s *search) keepSentinelPassword(digest string) {
	s.out.SentinelPassword, s.out.Adoption.SentinelPassword = digest, true
	if s.hasSharedSentinels() {
		s.refuse("the sentinels monitor several masters and have a separate password, which the group's new sentinels " +
			"could not use to vote with them; give this master its own sentinels first, whose port its clients then need, " +
			"or use redfleet import")
	}
	if len(s.ask.Passwords) > 0 && !slices.Contains(s.ask.Passwords, digest) {
		s.refuse("the sentinels have a different password from the servers; pass it with a second --password-file")
	}
	s.warn("the sentinels keep their separate password, and will also accept the servers': " +
		"any client that has it can trigger a failover")
}
