package clerk

import (
	"reflect"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/secret"
)

// madeOf is what a filed route was made of: a sealed text is another one each time.
type madeOf struct {
	route fleet.Route
	// secret is the index of the group's, where it has certificates.
	secret uint64
}

// route is the filing of a group's route; none where it says the same as before. entries are the records by their keys.
func (c *Clerk) route(route fleet.Route, entries func() map[string]consul.Entry) ([]filing, error) {
	var sealed consul.Entry
	if route.TLS.Certified() {
		sealed = entries()[c.Keys.Secret(route.Group)]
	}
	key, says := c.Keys.Route(route.Group), madeOf{route, sealed.Index} // held by nobody: proxies go by it while no coordinator leads
	if reflect.DeepEqual(c.filed[key], says) {
		return nil, nil
	}
	if route.TLS.Certified() {
		var err error
		if route.Certificates, err = forProxies(c.Key, sealed); err != nil { // the members are news all the same
			c.Log.WithError(err).Warnf("the route of group %s has no certificates; its proxies go on with those that they have", route.Group)
		}
	}
	value, err := records.Encode(route)
	return []filing{{key, says, []consul.Op{consul.Set(key, value)}, len(value)}}, err
}

// forProxies are a group's certificates with no key but the issuer's, which is sealed for the group's proxies.
func forProxies(key secret.Key, e consul.Entry) (*fleet.Certificates, error) {
	sec, err := records.Decode[fleet.Secret](e.Key, e.Value)
	if err != nil || sec.TLS == nil {
		return nil, err
	}
	issuer, err := key.Open(sec.TLS.Issuer.Key, sec.Recipient)
	if err != nil {
		return nil, err
	}
	to, err := key.For(sec.Recipient).ForProxy(sec.Group)
	if err != nil {
		return nil, err
	}
	c := sec.TLS
	c.Authority.Key, c.Next.Key, c.Former.Key = "", "", ""
	c.Issuer.Key, err = secret.Seal(to.Recipient(), issuer)
	return c, err
}

func byKey(entries []consul.Entry) map[string]consul.Entry {
	all := make(map[string]consul.Entry, len(entries))
	for _, e := range entries {
		all[e.Key] = e
	}
	return all
}
