package relay

import (
	"cmp"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// currentPassword returns the password for a login's new links, following any rotation.
func (r *Relay) currentPassword(as login) string {
	_, derived := fleet.ForProxy.Login(r.route.Password)
	for _, sealed := range r.successors[as.User] {
		if next, ok := secret.OpenSuccessor(sealed, cmp.Or(r.route.Own, derived), as.Password); ok {
			return next
		}
	}
	return as.Password
}

// renewLogins moves sessions to the new password of their user, so that they stay logged in when the old one is
// removed, as connections to a server do.
func (r *Relay) renewLogins() {
	if len(r.successors) == 0 {
		return
	}
	for _, s := range all[*session](&r.sessions) {
		password := r.currentPassword(s.Login)
		if password == s.Login.Password {
			continue
		}
		s.Login.Password = password
		for _, l := range s.links {
			l.key.login.Password = password
		}
		r.era++ // the session switches to another shared link
	}
}

// killUser closes a user's sessions once a server accepts CLIENT KILL USER. After a leak, this
// disconnects clients that used the old password.
func (s *session) killUser(c call) bool {
	user := string(c.args[3])
	if user == "default" {
		user = ""
	}
	if !s.passOnOwnLink(c) {
		return false
	}
	merge := s.tail.finish
	s.tail.finish = func(reply []byte) []byte {
		if merge != nil {
			reply = merge(reply)
		}
		if resp.Failed(reply) {
			return reply
		}
		killed := 0
		for _, other := range all[*session](&s.relay.sessions) {
			if other != s && other.Login.In && other.Login.User == user {
				other.close()
				killed++
			}
		}
		return resp.AppendHead(nil, ':', killed)
	}
	return true
}
