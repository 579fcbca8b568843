package relay

import "time"

// Lockout describes a proxy that has no valid login with which to find the master. A client that logs in with the group
// password ends that state; a named user cannot.
type Lockout struct {
	// Why is empty while the proxy has a login.
	Why string
	// Lasting means that no login is on its way to the proxy.
	Lasting bool
}

// lockoutWait is how long a named user waits in a lasting lockout. It is below the timeouts of client libraries, so
// that they show the reason, and lets clients with the group password that connect at the same time end the lockout.
const lockoutWait = time.Second

// SetLockout starts or ends a lockout.
func (r *Relay) SetLockout(l Lockout) { r.post(func() { r.lockout = l }) }

// lockedOut reports whether the session cannot be served until an operator gives the proxy a login.
func (s *session) lockedOut() bool { return s.relay.lockout.Lasting && s.Login.User != "" }

// waitLimit is how long the session's commands wait for a server.
func (s *session) waitLimit() time.Duration {
	if s.lockedOut() {
		return min(s.relay.Limits.Wait, lockoutWait)
	}
	return s.relay.Limits.Wait
}
