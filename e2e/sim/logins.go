package sim

import (
	"bytes"
	"encoding/json"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/internal/fleet"
)

// logins follows the secret of the group "main" as an operator would with `redfleet credentials show`.
type logins struct {
	mu sync.Mutex
	// current is the newest secret that Consul has had. It is zero until passwords, users or certificates first change.
	current state.Passwords
	// secrets are all passwords that were ever valid or proposed.
	secrets [][]byte
}

// secretWritten passes a new secret of the group "main" to the clients.
func (w *World) secretWritten(value []byte) {
	var sec fleet.Secret
	if json.Unmarshal(value, &sec) != nil || sec.Changed == 0 && sec.TLS == nil {
		return
	}
	l := &w.clients.logins
	if was := l.newest(); sec.GroupID == was.GroupID && sec.Version < was.Version {
		return
	}
	opened, err := state.OpenSecret(w.key, sec)
	if err != nil {
		w.fail("never-locked-out", "the fleet key does not decrypt the secret in Consul: %v", err)
		return
	}
	_, derived := fleet.ForRedfleet.Login(opened.Shown.Reveal())
	_, replication := fleet.ForReplication.Login(opened.Shown.Reveal())
	_, sentinel := fleet.ForSentinel.Login(opened.Shown.Reveal())
	l.keepSecret(opened.Shown.Reveal(), derived, replication, sentinel)
	for _, passwords := range opened.OfUsers {
		l.keepSecret(passwords[0].Reveal())
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.current = opened
}

func (l *logins) newest() state.Passwords {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.current
}

// keepSecret adds passwords to those that must not appear in logs or records.
func (l *logins) keepSecret(passwords ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range passwords {
		if !slices.ContainsFunc(l.secrets, func(known []byte) bool { return string(known) == p }) {
			l.secrets = append(l.secrets, []byte(p))
		}
	}
}

// leaked reports whether text contains a known password.
func (l *logins) leaked(text []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.secrets, func(p []byte) bool { return bytes.Contains(text, p) })
}
