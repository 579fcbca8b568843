// Package connect finds the address and credentials with which a client reaches a group, for `url` and `cli`.
package connect

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// URLRequest is the request of [URL].
type URLRequest struct {
	Group string `arg:"group,optional"`
	User  string `flag:"user" help:"put the ACL user <NAME> in the URL, or default for the group password"`
	Via   string `flag:"via" help:"<KIND> of address: virtual, proxy, proxy-dns, outside, cluster, dns, local or master"`
	// WithPassword is local, so the API does not accept it.
	WithPassword bool `flag:"with-password,local" help:"include the password, which needs the fleet key"`
}

// Connection is the JSON of `url`.
type Connection struct {
	Group string `json:"group"`
	// URL has a password only with `--with-password`. Via is the kind of its address.
	URL string `json:"url"`
	Via string `json:"via"`
	// User is the user in the URLs, or empty for the group password.
	User string `json:"user"`
	// Endpoints lists all ways to reach the group.
	Endpoints []Endpoint `json:"endpoints"`
	// MasterName is the name that Sentinel clients look up. Users lists the users that have a password.
	MasterName string   `json:"master_name,omitempty"`
	Users      []string `json:"users"`
	// CA is the fleet CA in PEM, for a group with TLS. Without the API, a viewer's token cannot read it.
	CA       string   `json:"ca,omitempty"`
	Warnings []string `json:"warnings"`
}

// URL returns how applications connect to a group.
func URL(ctx context.Context, c *admin.Client, r URLRequest, ui admin.UI) (_ *Connection, err error) {
	s := c.Begin("url", ui)
	defer s.End(&err)
	state, err := loadWithoutServices(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	if r.Group, err = groupOrOnly(state, r.Group); err != nil {
		return nil, err
	}
	conn, chosen, err := describeConnection(state, r)
	if err != nil {
		return nil, err
	}
	r.User = conn.User
	if s.IsGroupScoped() {
		conn.Warnings = append(conn.Warnings, "a token for one group cannot see proxies; ask an administrator for their addresses")
	}
	if state.Records.TLSMode(r.Group).Secure() {
		if conn.CA, err = readCA(ctx, s); err != nil {
			return nil, err
		}
		if c := state.Records.Groups[r.Group].Certified; c != nil {
			conn.CA += c.SuppliedCA
		}
	}
	if r.WithPassword {
		s.Caller.Args = append(slices.Clone(s.Caller.Args), "--with-password") // entries omit local flags
		password, err := security.ShowPassword(ctx, s, r.Group, r.User)
		if err != nil {
			return nil, err
		}
		conn.URL = connectionURL(chosen, r.User, password)
	}
	return conn, nil
}

// loadWithoutServices is like LoadGroup, but saves a request for each group of the fleet. It does not validate group.
func loadWithoutServices(ctx context.Context, s *admin.Session, group string) (admin.State, error) {
	if err := s.Connect(); err != nil {
		return admin.State{}, err
	}
	s.Group = group
	var state fleet.State
	err := s.WithRetry(ctx, func(ctx context.Context) (err error) {
		state, err = s.ReadRecords(ctx, func() (fleet.State, error) { return records.LoadState(ctx, s.Consul, s.Fleet, time.Now(), false) })
		return err
	})
	return admin.NewState(s.Fleet, state), err
}

// readCA returns the fleet CA's certificate, or "" if the token may not read it. The certificate is public but shares
// a record with its encrypted key, so a coordinator reads it for its callers.
func readCA(ctx context.Context, s *admin.Session) (string, error) {
	client := s.Consul
	if s.Caller.Remote != nil {
		client = s.Caller.Remote.Consul
	}
	record, err := security.ReadAuthority(ctx, client, s.Fleet)
	if errors.Is(err, consul.ErrDenied) {
		return "", nil
	}
	return record.Chain, err
}

// describeConnection returns the result of r without CA and password, and the endpoint of its URL.
func describeConnection(state admin.State, r URLRequest) (_ *Connection, chosen Endpoint, _ error) {
	if state.Records.Spec == nil || state.Records.Groups[r.Group].Phase != fleet.PhaseServing {
		return nil, chosen, fmt.Errorf("group %q is not serving yet; see: redfleet status %[1]s", r.Group)
	}
	g, named := state.Records.Spec.Spec.Group(r.Group)
	if !named {
		return nil, chosen, fmt.Errorf("group %q is no longer in the spec; see: redfleet status %[1]s", r.Group)
	}
	a := state.Only(r.Group).WithProxies().Groups[0]
	switch {
	case r.User == "":
		r.User = state.Records.Groups[r.Group].UserList.UserForApplications()
	case r.User == "default":
		r.User = ""
	case !slices.Contains(a.Users, r.User):
		return nil, chosen, admin.Usagef("--user: group %q has no user %q; see: redfleet user list %[1]s", r.Group, r.User)
	}
	conn := &Connection{Group: r.Group, User: r.User, Endpoints: endpoints(state, g, a), Users: []string{}, Warnings: []string{}}
	var kinds []string
	for i, e := range conn.Endpoints {
		conn.Endpoints[i].Warnings = endpointWarnings(state.Records, g, e, r.User)
		if e.Via == viaSentinel {
			conn.MasterName = g.Sentinel.MasterName
			continue
		}
		conn.Endpoints[i].URL, kinds = connectionURL(e, r.User, ""), append(kinds, e.Via)
	}
	for _, u := range state.Records.Groups[r.Group].UserList.Users {
		if !u.Certificate {
			conn.Users = append(conn.Users, u.Name)
		}
	}
	chosen, found := chooseEndpoint(conn.Endpoints, r.Via)
	switch {
	case len(kinds) == 0:
		return nil, chosen, fmt.Errorf("group %s has no master and no proxy; see: redfleet status %[1]s", r.Group)
	case !found:
		return nil, chosen, admin.Usagef("--via %s: group %s has no such URL; use one of: %s", r.Via, r.Group, strings.Join(kinds, ", "))
	}
	conn.Warnings = append(conn.Warnings, chosen.Warnings...)
	if a.InSync != nil {
		conn.Warnings = append(conn.Warnings, fleetstatus.SynchronousScope)
	} else if g.IsSynchronous() {
		conn.Warnings = append(conn.Warnings, "synchronous durability is not in effect yet; see: redfleet operations")
	}
	if dormant := state.Records.Dormant(r.Group); dormant != "" {
		conn.Warnings = append(conn.Warnings, dormant)
	}
	conn.URL, conn.Via = chosen.URL, chosen.Via
	return conn, chosen, nil
}

// connectionURL returns the URL of an endpoint's first address. It escapes every reserved character, because clients
// disagree on those that net/url leaves in a password.
func connectionURL(e Endpoint, user, password string) string {
	escape := func(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "+", "%20") }
	scheme, login := "redis://", ""
	if e.TLS {
		scheme = "rediss://"
	}
	switch {
	case password != "" && user == "":
		login = "default:" + escape(password) + "@"
	case password != "":
		login = escape(user) + ":" + escape(password) + "@"
	case user != "":
		login = escape(user) + "@"
	}
	return scheme + login + e.Addresses[0].String()
}
