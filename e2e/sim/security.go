package sim

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/agent/state"
	"github.com/redfleet/redfleet/coordinator"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/e2e/sim/redismodel"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// securityKinds returns the events that change passwords, users or TLS.
func securityKinds() []Kind {
	return []Kind{RotatePassword, RotateUser, ChangeUsers, ChangeTLS, RotateIssuer, IssueCertificate, RevokeCertificate}
}

// addSecurityChange adds a rotation or a user or TLS change, with a fault at one step, to some schedules. It
// skips schedules that reapply the initial spec.
func (s *Schedule) addSecurityChange() {
	r := seededRand(s.Seed).source("security")
	if r.IntN(5) != 0 || s.has(ApplyMore) || s.has(ApplyAgain) || s.has(Duplicate) {
		return
	}
	e := Event{At: 7*time.Second + random(r, 10*time.Second), Kind: drawnSecurity()[r.IntN(len(drawnSecurity()))], For: 10 * time.Second}
	fault := drawAtLabel(r)
	fault.Label, fault.Nth = coordinator.LabelRequest, 1+r.IntN(6)
	s.Events = append(s.Events, e, fault)
}

// drawnSecurity returns the securityKinds without prerequisites.
func drawnSecurity() []Kind { return []Kind{RotatePassword, ChangeUsers, ChangeTLS} }

func (w *World) securityCommand(e Event) command {
	switch e.Kind {
	case RotatePassword, RotateUser:
		return w.rotate(e).command()
	case ChangeUsers:
		return w.changeUsers(e)
	case ChangeTLS:
		return w.changeTLS(e)
	}
	return w.certify(e).command()
}

// pendingSecurityChange names an open change of passwords, users or TLS, or an instance of the
// group "main" whose users, passwords, ports or certificates differ from the spec and the secret.
// It returns "" if there is none.
func (w *World) pendingSecurityChange() string {
	if !slices.ContainsFunc(securityKinds(), w.schedule.has) {
		return ""
	}
	now, _ := w.records()
	for _, id := range slices.Sorted(maps.Keys(now.Operations)) {
		if op := now.Operations[id]; op.Phase != fleet.OperationDone && (op.Rotates() || op.Kind == fleet.OperationTLS) {
			return kinds.All().DescribeProgress(op)
		}
	}
	if now.Spec == nil {
		return "there is no spec"
	}
	applied := now.Spec.Spec.WithDefaults()
	spec, _ := applied.Group("main")
	sec, password := w.clients.logins.newest(), w.clients.secret()
	for _, n := range w.nodes {
		for _, g := range now.Goals[n.name].Instances {
			if g.Group != "main" || g.Assigned != fleet.Running {
				continue
			}
			p := w.systemd[n.host].find(string(g.ID))
			if p == nil {
				return fmt.Sprintf("%s on %s does not run", g.ID, n.name)
			}
			is := p.Security()
			if why := cmp.Or(wrongUsers(is, g, spec, sec, password), wrongPorts(is, g, spec), wrongCertificates(is, g, sec)); why != "" {
				return fmt.Sprintf("%s on %s %s", g.ID, n.name, why)
			}
		}
	}
	return ""
}

// wrongUsers requires exactly the users of the spec, each with its current password alone.
func wrongUsers(is redismodel.Security, g fleet.InstanceGoal, spec fleet.GroupSpec, sec state.Passwords, password string) string {
	want := map[string]string{"default": password}
	for _, u := range spec.Users {
		if len(sec.OfUsers[u.Name]) == 0 {
			return "cannot have the user " + u.Name + ", which the secret lacks"
		}
		want[u.Name] = sec.OfUsers[u.Name][0].Reveal()
	}
	if spec.WantsOwnUsers() == fleet.OwnUsersUsed {
		for _, purpose := range redis.Purposes(g.Kind, g.Topology) {
			_, want[string(purpose)] = purpose.Login(password)
		}
	}
	names := slices.Sorted(maps.Keys(want))
	if has := slices.Sorted(maps.Keys(is.Passwords)); !slices.Equal(has, names) {
		return fmt.Sprintf("has the users %v instead of %v", has, names)
	}
	for _, name := range names {
		if has := is.Passwords[name]; len(has) != 1 || "#"+has[0] != redis.PasswordRule(want[name]) {
			return fmt.Sprintf("has %d passwords for the user %s, instead of the current one alone", len(has), name)
		}
	}
	return ""
}

// wrongPorts requires the listeners of the spec's TLS mode, and with "on" no plaintext connection.
func wrongPorts(is redismodel.Security, g fleet.InstanceGoal, spec fleet.GroupSpec) string {
	plain, secure := g.Addr.Port, 0
	switch {
	case spec.TLS == fleet.TLSOn:
		plain, secure = 0, g.Addr.Port
	case spec.TLS == fleet.TLSBoth && g.Kind == fleet.KindRedis:
		secure = g.Addr.Port + fleet.TLSOffset
	}
	switch {
	case is.PlainPort != plain || is.TLSPort != secure:
		return fmt.Sprintf("has port %d and tls-port %d, and the spec has tls = %q", is.PlainPort, is.TLSPort, spec.TLS)
	case plain == 0 && len(is.PlainPeers) > 0:
		return "still has a plaintext connection with " + is.PlainPeers[0].Host
	}
	return ""
}

// wrongCertificates requires a certificate of the current issuer, and no trust in a former issuer or a revoked client.
func wrongCertificates(is redismodel.Security, g fleet.InstanceGoal, sec state.Passwords) string {
	if is.TLSPort == 0 {
		return ""
	}
	issuers := sec.Issuer.Trust().Issuers()
	if len(issuers) > 1 || !bytes.Equal(is.Certificate.RawIssuer, issuers[0].RawSubject) {
		return "does not use the current issuer alone"
	}
	valid := slices.DeleteFunc(slices.Clone(sec.TLS.Clients), func(c fleet.ClientCertificate) bool { return !c.Revoked.IsZero() })
	stale := func(c *x509.Certificate) bool {
		return !c.Equal(issuers[0]) && !slices.ContainsFunc(valid, func(client fleet.ClientCertificate) bool { return client.ID == pki.Fingerprint(c) })
	}
	switch {
	case slices.ContainsFunc(is.Trusted, stale):
		return "trusts a former issuer or a revoked certificate"
	case g.Kind == fleet.KindRedis && len(is.Trusted) != 1+len(valid): // a sentinel finds new ones in its tls-ca-cert-dir
		return "does not trust all client certificates"
	}
	return ""
}
