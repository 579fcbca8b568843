// Package admintest provides a fleet without daemons and a recording UI, for the tests of commands.
package admintest

import (
	"context"
	"testing"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// Recorder is a UI that keeps what it is shown, and gives the same answer to all questions.
type Recorder struct {
	Answer    bool
	Steps     []string
	Previews  []admin.Preview
	Questions []admin.Question
}

// Progress adds text to Steps.
func (r *Recorder) Progress(text string) { r.Steps = append(r.Steps, text) }

// Show adds p to Previews.
func (r *Recorder) Show(p admin.Preview) error {
	r.Previews = append(r.Previews, p)
	return nil
}

// Confirm adds q to Questions, and returns Answer.
func (r *Recorder) Confirm(_ context.Context, q admin.Question) bool {
	r.Questions = append(r.Questions, q)
	return r.Answer
}

// Site is fleet "shop" on an in-memory Consul, without daemons.
type Site struct {
	T      *testing.T
	Consul *consul.Client
	Keys   fleet.Keys
}

// NewSite returns a site without records.
func NewSite(t *testing.T) *Site {
	t.Helper()
	_, client := devconsultest.Connect(t, devconsul.Options{})
	return &Site{T: t, Consul: client, Keys: fleet.KeysOf("shop")}
}

// Client returns a client of the user "ann".
func (s *Site) Client() *admin.Client {
	return &admin.Client{Target: admin.Fleet{Name: "shop", Client: s.Consul}, Caller: admin.Caller{Name: "ann"}}
}

// Session returns a connected session that belongs to no command.
func (s *Site) Session() *admin.Session {
	s.T.Helper()
	session := s.Client().Begin("", admin.Unattended{})
	errtest.Must(s.T, session.Connect())
	return session
}

// Editor reads the fleet for a change.
func (s *Site) Editor() *admin.Editor {
	s.T.Helper()
	e, err := s.Session().Edit(s.T.Context())
	errtest.Must(s.T, err)
	return e
}

// Put stores a record.
func (s *Site) Put(key string, record any) {
	s.T.Helper()
	value, err := records.Encode(record)
	errtest.Must(s.T, err)
	if _, err := s.Consul.Txn(s.T.Context(), consul.Set(key, value)); err != nil {
		s.T.Fatal(err)
	}
}

// Spec returns the stored spec, which must exist.
func (s *Site) Spec() fleet.SpecRecord {
	s.T.Helper()
	entry, found, err := s.Consul.Get(s.T.Context(), s.Keys.Spec())
	if err != nil || !found {
		s.T.Fatalf("no spec in Consul (%v)", err)
	}
	stored, err := records.SpecOf("shop", []consul.Entry{entry})
	errtest.Must(s.T, err)
	return stored.Record
}

// ShopRecord returns a spec with the group "main" on three nodes.
func ShopRecord() fleet.SpecRecord {
	return fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{
		Fleet:  fleet.FleetSpec{Name: "shop"},
		Groups: []fleet.GroupSpec{{Name: "main", Nodes: []string{"n1", "n2", "n3"}}},
	}.WithDefaults()}
}

// StoreSpec stores ShopRecord.
func StoreSpec(s *Site) { s.Put(s.Keys.Spec(), ShopRecord()) }

// StoreServingGroup stores a record of the group "main" with its master on n1.
func StoreServingGroup(s *Site) {
	s.Put(s.Keys.Group("main"), fleet.Group{Format: fleet.Format, ID: "g", Name: "main", Topology: fleet.Sentinel,
		Decision: fleet.Decision{Node: "n1", Reason: "first by name"}, Phase: fleet.PhaseServing})
}
