package adopt

import (
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
)

// secure adds the instances' ACL users and TLS settings to the spec.
func (s *search) secure() {
	var sentinels []nodeInstance
	for _, v := range s.sentinels {
		sentinels = append(sentinels, v.nodeInstance)
	}
	servers := slices.DeleteFunc(slices.Clone(s.servers), func(i nodeInstance) bool { return i.Redis == nil }) // already refused
	servers = s.restrictDefault(servers)
	all := slices.Concat(servers, sentinels)
	s.addUsers(s.commonUsers(servers), s.commonUsers(sentinels))
	if undone := s.out.Spec.UndoneWrites(); len(undone) > 0 && s.out.Spec.LoadsAOFAsDefault(servers[0].Version) {
		s.warn("%s", undone.Warning())
	}
	s.addTLS(all)
	if len(s.out.Users) == 0 && s.out.Adoption.TLS == nil {
		return
	}
	s.out.Adoption.Secured = true
	if s.out.Adoption.Shared != nil {
		s.refuse("a group with ACL users or TLS cannot be adopted from sentinels that also monitor other masters; " +
			"give it its own sentinels first, whose port its clients then need, or use redfleet import")
	}
	for _, i := range all {
		if !fleet.HasUsers(i.Version) {
			s.refuse("%s on %s runs %s %s, but redfleet needs 7.0 or later for ACL users and TLS: upgrade it first",
				i.Unit, i.node, i.Engine, i.Version)
		}
	}
}

// commonUsers returns the users of the instances, which must all have the same.
func (s *search) commonUsers(all []nodeInstance) []fleet.UnmanagedUser {
	if len(all) == 0 {
		return nil
	}
	first := all[0]
	for _, i := range all[1:] {
		for _, u := range slices.Concat(first.Users, i.Users) {
			a, inFirst := userOf(first, u.Name)
			b, inOther := userOf(i, u.Name)
			if inFirst != inOther || !fleet.SameRules(a.Rules(), b.Rules()) || !slices.Equal(a.Digests, b.Digests) {
				s.refuse("user %q differs between %s on %s and %s on %s; give it the same rules and passwords with ACL SETUSER, "+
					"or delete it with ACL DELUSER, which disconnects its clients", u.Name, first.Unit, first.node, i.Unit, i.node)
			}
		}
	}
	return first.Users
}

func userOf(instance nodeInstance, name string) (fleet.UnmanagedUser, bool) {
	if i := slices.IndexFunc(instance.Users, func(u fleet.UnmanagedUser) bool { return u.Name == name }); i >= 0 {
		return instance.Users[i], true
	}
	return fleet.UnmanagedUser{}, false
}

// addUsers merges the users of the servers and of the sentinels. Those with which the instances log in to each other
// become ordinary users, so that moved instances accept unmoved ones. Internal users stay off, because unmoved
// instances lack them.
func (s *search) addUsers(onServers, onSentinels []fleet.UnmanagedUser) {
	for _, u := range onServers {
		s.out.Users = append(s.out.Users, fleet.User{UserSpec: u.UserSpec, Sealed: u.Sealed})
	}
	for _, u := range onSentinels {
		i := slices.IndexFunc(onServers, func(other fleet.UnmanagedUser) bool { return other.Name == u.Name })
		if i < 0 {
			spec := fleet.UserSpec{Name: u.Name, Commands: []string{fleet.NoCommands}}
			s.out.Users = append(s.out.Users, fleet.User{UserSpec: spec, Sealed: u.Sealed, Sentinel: u.Rules()})
			continue
		}
		s.out.Users[i].Sentinel = u.Rules()
		if !slices.Equal(u.Digests, onServers[i].Digests) {
			s.refuse("user %q has different passwords on the servers and the sentinels, but redfleet uses the same on both; "+
				"add the missing ones with ACL SETUSER", u.Name)
		}
	}
	for _, u := range slices.Concat(onServers, onSentinels) {
		if len(u.Digests) == 0 {
			s.warn("user %q cannot log in, and is kept without a password", u.Name)
		}
	}
	for _, u := range s.out.Users {
		s.out.Spec.Users, s.out.Spec.OwnUsers = append(s.out.Spec.Users, u.UserSpec), new(bool)
	}
}

// acceptsLogin reports whether the servers accept a named user with the password that digest identifies.
func (s *search) acceptsLogin(user, digest string) bool {
	return slices.ContainsFunc(s.servers, func(i nodeInstance) bool {
		u, _ := userOf(i, user)
		return slices.Contains(u.Digests, digest)
	})
}

// addTLS checks that all instances or none use TLS, with the same trust. The names in their certificates go into the
// spec, so that clients can also verify the certificates that redfleet issues later.
func (s *search) addTLS(all []nodeInstance) {
	i := slices.IndexFunc(all, func(instance nodeInstance) bool { return instance.TLS != nil })
	if i < 0 {
		return
	}
	first := all[i]
	var names []string
	for _, instance := range all {
		switch {
		case instance.TLS == nil:
			s.refuse("%s on %s uses TLS, but %s on %s does not; enable it on all instances, after which all clients need TLS",
				first.Unit, first.node, instance.Unit, instance.node)
		case instance.TLS.CA != first.TLS.CA:
			s.refuse("%s on %s and %s on %s trust different CAs; put the same certificates in their tls-ca-cert-file",
				first.Unit, first.node, instance.Unit, instance.node)
		case instance.TLS.AuthClients != first.TLS.AuthClients:
			s.refuse("tls-auth-clients differs between %s on %s and %s on %s; make it the same. With yes, "+
				"clients need a certificate", first.Unit, first.node, instance.Unit, instance.node)
		default:
			names = append(names, slices.DeleteFunc(slices.Clone(instance.TLS.Names), func(name string) bool { return name == instance.Addr.Host })...)
		}
	}
	s.out.Spec.TLS = fleet.TLSOn
	s.out.Spec.Certificates.Names = slices.Compact(slices.Sorted(slices.Values(names)))
	s.out.Adoption.TLS = &fleet.TLSAdoption{PeerTrust: first.TLS.PeerTrust}
}

// securedAs reports whether the found users and TLS settings are those that g and marks were confirmed with.
func (f Finding) securedAs(g fleet.GroupSpec, marks fleet.Adoption) bool {
	found, marked := f.Adoption.TLS, marks.TLS
	if (found == nil) != (marked == nil) || found != nil && found.PeerTrust != marked.PeerTrust || f.Spec.TLS != g.TLS {
		return false
	}
	if !fleet.SameRules(g.DefaultRules(), f.Spec.DefaultRules()) || g.OpensDefault() != f.Spec.OpensDefault() {
		return false
	}
	return g.WantsOwnUsers() == fleet.NoOwnUsers && len(g.Users) == len(f.Users) && !slices.ContainsFunc(f.Users, func(u fleet.User) bool {
		return !slices.ContainsFunc(g.Users, func(spec fleet.UserSpec) bool {
			return spec.Name == u.Name && !spec.Certificate && fleet.SameRules(spec.Rules(), u.Rules())
		})
	})
}
