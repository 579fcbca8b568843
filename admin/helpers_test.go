package admin

import (
	"testing"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// site is fleet "shop" on an in-memory Consul, without daemons.
type site struct {
	t      *testing.T
	client *consul.Client
	keys   fleet.Keys
}

func newSite(t *testing.T) *site {
	t.Helper()
	_, client := devconsultest.Connect(t, devconsul.Options{})
	return &site{t: t, client: client, keys: fleet.KeysOf("shop")}
}

func (s *site) admin() *Client {
	return &Client{Target: Fleet{Name: "shop", Client: s.client}, Caller: Caller{Name: "ann"}}
}

func (s *site) session() *Session {
	s.t.Helper()
	session := s.admin().Begin("", Unattended{})
	errtest.Must(s.t, session.connect())
	return session
}

func (s *site) editor() *editor {
	s.t.Helper()
	e, err := s.session().edit(s.t.Context())
	errtest.Must(s.t, err)
	return e
}

func (s *site) put(key string, record any) {
	s.t.Helper()
	value, err := records.Encode(record)
	errtest.Must(s.t, err)
	if _, err := s.client.Txn(s.t.Context(), consul.Set(key, value)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) spec() fleet.SpecRecord {
	s.t.Helper()
	entry, found, err := s.client.Get(s.t.Context(), s.keys.Spec())
	if err != nil || !found {
		s.t.Fatalf("no spec in Consul (%v)", err)
	}
	rec, err := records.Decode[fleet.SpecRecord](entry.Key, entry.Value)
	errtest.Must(s.t, err)
	return rec
}

func shopRecord() fleet.SpecRecord {
	return fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{
		Fleet:  fleet.FleetSpec{Name: "shop"},
		Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2", "n3"}}},
	}.WithDefaults()}
}

func applied(s *site) { s.put(s.keys.Spec(), shopRecord()) }

func elected(s *site) {
	s.put(s.keys.Group("main"), fleet.Group{Format: fleet.Format, ID: "g", Name: "main", Topology: fleet.Sentinel,
		Decision: fleet.Decision{Node: "n1", Reason: "first by name"}, Phase: fleet.PhaseServing})
}
