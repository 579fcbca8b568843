package relay

import (
	"cmp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// currentPassword returns the password for a login's new links, following any rotation.
func (r *Relay) currentPassword(as login) string {
	_, derived := fleet.ForProxy.Login(r.route.Password)
	for _, sealed := range r.auth.successors[as.User] {
		if next, ok := secret.DecryptSuccessor(sealed, cmp.Or(r.route.ProxyPassword, derived), as.Password); ok {
			return next
		}
	}
	return as.Password
}

// renewLogins moves sessions to the new password of their user, so that they stay logged in when the old one is
// removed, as connections to a server do.
func (r *Relay) renewLogins() {
	if len(r.auth.successors) == 0 {
		return
	}
	for _, s := range r.allSessions() {
		password := r.currentPassword(s.Login)
		if password == s.Login.Password {
			continue
		}
		s.Login.Password = password
		for _, l := range s.links {
			l.key.login.Password = password
		}
		r.generation++ // the session switches to another shared link
	}
}

// killUser closes a user's sessions once a server accepts CLIENT KILL USER. After a leak, this
// disconnects clients that used the old password.
func (s *session) killUser(c call) bool {
	user := string(c.args[3])
	if user == "default" {
		user = ""
	}
	if !s.passOnDedicatedLink(c) {
		return false
	}
	merge := s.queue.tail.finish
	s.queue.tail.finish = func(reply []byte) []byte {
		if merge != nil {
			reply = merge(reply)
		}
		if resp.Failed(reply) {
			return reply
		}
		killed := 0
		for _, other := range s.relay.allSessions() {
			if other != s && other.Login.In && other.Login.User == user {
				other.close()
				killed++
			}
		}
		return resp.AppendHead(nil, ':', killed)
	}
	return true
}

// Lockout describes a proxy that has no valid login with which to find the master. A client that logs in with the group
// password ends that state; a named user cannot.
type Lockout struct {
	// Why is empty while the proxy has a login.
	Why string
	// Permanent means that the proxy will not get a login without an operator's action.
	Permanent bool
}

// lockoutWait is how long a named user waits in a permanent lockout. It is below the timeouts of client libraries, so
// that they show the reason, and lets clients with the group password that connect at the same time end the lockout.
const lockoutWait = time.Second

// SetLockout starts or ends a lockout.
func (r *Relay) SetLockout(l Lockout) { r.post(func() { r.auth.lockout = l }) }

// lockedOut reports whether the session cannot be served until an operator gives the proxy a login.
func (s *session) lockedOut() bool { return s.relay.auth.lockout.Permanent && s.Login.User != "" }

// waitLimit is how long the session's commands wait for a server.
func (s *session) waitLimit() time.Duration {
	if s.lockedOut() {
		return min(s.relay.Limits.Wait, lockoutWait)
	}
	return s.relay.Limits.Wait
}
