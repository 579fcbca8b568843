package groupview

import (
	"errors"
	"reflect"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// routeInputs holds a route's inputs for change detection, since its ciphertext differs on every
// encryption.
type routeInputs struct {
	route fleet.Route
	// secret is the index of the group's secret, if the route depends on it.
	secret uint64
}

// route returns the write for a group's route, or nil if it is unchanged.
func (p *Publisher) route(route fleet.Route, rotating bool, entries func() map[string]consul.Entry) ([]pendingWrite, error) {
	var sealed consul.Entry
	needs := route.TLS.Certified() || route.OwnUsers || rotating
	if needs {
		sealed = entries()[p.Keys.Secret(route.Group)]
	}
	key, message := p.Keys.Route(route.Group), routeInputs{route, sealed.Index} // not locked: proxies need the route even without a leader
	if reflect.DeepEqual(p.published[key], message) {
		return nil, nil
	}
	if needs {
		if err := forProxies(&route, p.Key, sealed); err != nil { // still publish membership changes
			p.Log.WithError(err).Warnf("the route of group %s has no certificates or credentials; its proxies keep using their current ones", route.Group)
		}
	}
	value, err := records.Encode(route)
	return []pendingWrite{{key, message, []consul.Op{consul.Set(key, value)}, len(value)}}, err
}

// forProxies adds the proxy user's passwords and the certificates to route, encrypting the secrets
// for proxies. The issuer's is the only private key included.
func forProxies(route *fleet.Route, key secret.Key, e consul.Entry) error {
	sec, err := records.Decode[fleet.Secret](e.Key, e.Value)
	if err != nil {
		return err
	}
	to, err := key.For(sec.Recipient).ForProxy(sec.Group)
	if err != nil {
		return err
	}
	for _, sealed := range []string{sec.Sealed, sec.Second()} {
		if sealed == "" || !route.OwnUsers {
			continue
		}
		own, err := ownPassword(key, sealed, sec.Recipient)
		if err == nil {
			sealed, err = secret.Encrypt(to.Recipient(), own)
		}
		if err != nil {
			return err
		}
		route.Logins = append(route.Logins, sealed)
	}
	if route.Successors, err = successors(key, sec); err != nil {
		return err
	}
	c := sec.TLS
	if c == nil || !route.TLS.Certified() {
		return nil
	}
	issuer, err := key.Decrypt(c.Issuer.Key, sec.Recipient)
	if err != nil {
		return err
	}
	c.Authority.Key, c.Next.Key, c.Former.Key = "", "", ""
	if c.Issuer.Key, err = secret.Encrypt(to.Recipient(), issuer); err == nil {
		route.Certificates = c
	}
	return err
}

// successors encrypts the new password of each user whose old one is still valid, once for each password of the group.
func successors(key secret.Key, sec fleet.Secret) (byUser map[string][]string, _ error) {
	for _, u := range sec.Users.Copy().All {
		for _, group := range []string{sec.Sealed, sec.Second()} {
			if u.Former == "" || group == "" {
				continue
			}
			own, errOwn := ownPassword(key, group, sec.Recipient)
			old, errOld := key.Decrypt(u.Former, sec.Recipient)
			next, errNext := key.Decrypt(u.Sealed, sec.Recipient)
			if err := errors.Join(errOwn, errOld, errNext); err != nil {
				return nil, err
			}
			if byUser == nil {
				byUser = map[string][]string{}
			}
			for _, old := range old.Split() {
				if !next.IsHashed() { // a rollback to an adopted password has nothing to hand over
					byUser[u.Name] = append(byUser[u.Name], secret.EncryptSuccessor(next, own.Reveal(), old.Reveal()))
				}
			}
		}
	}
	return byUser, nil
}

// ownPassword derives the fleet.ForProxy password from an encrypted group password.
func ownPassword(key secret.Key, sealed, recipient string) (secret.Password, error) {
	group, err := key.Decrypt(sealed, recipient)
	if err != nil {
		return group, err
	}
	_, own := fleet.ForProxy.Login(group.Reveal())
	return secret.NewPassword(own)
}

func byKey(entries []consul.Entry) map[string]consul.Entry {
	all := make(map[string]consul.Entry, len(entries))
	for _, e := range entries {
		all[e.Key] = e
	}
	return all
}
