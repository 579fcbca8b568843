package records

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// storedFormat returns the format that a reader of any version finds at the spec's key.
func (s *testStore) storedFormat() int {
	s.t.Helper()
	index, err := Decode[specIndex]("spec", s.entries()[0].Value)
	errtest.Must(s.t, err)
	return index.Version
}

// ledBy returns the store's entries with a leader of the given protocol.
func (s *testStore) ledBy(protocol uint64) []consul.Entry {
	lease := consul.Entry{Key: fleet.KeysOf("shop").Lease(), Value: []byte("c1"), Session: "s", Flags: protocol}
	return append(s.entries(), lease)
}

func withOnIsolation(value string) fleet.SpecRecord {
	rec := manyGroups(3)
	rec.Spec.Groups[1].OnIsolation = value
	rec.Spec = rec.Spec.WithDefaults()
	return rec
}

// TestOnlyNewerKeysRaiseTheFormat checks that 0.6.0, which reads up to format 6, can neither drop on_isolation nor is
// locked out by its default.
func TestOnlyNewerKeysRaiseTheFormat(t *testing.T) {
	t.Parallel()
	for _, byGroup := range []bool{false, true} {
		s := newTestStore(t)
		for _, step := range []struct {
			onIsolation string
			format      int
		}{{"", 6}, {fleet.OnIsolationContinue, 7}, {fleet.OnIsolationPause, 6}} {
			rec := withOnIsolation(step.onIsolation)
			s.write(rec, byGroup)
			s.has(rec, 0)
			stored, err := SpecOf("shop", s.entries())
			if got := s.storedFormat(); got != step.format || err != nil || stored.ByGroup != byGroup {
				t.Errorf("%+v, by group %t: format %d, read by group %t, %v", step, byGroup, got, stored.ByGroup, err)
			}
		}
	}
}

func TestLeaderMustReadTheSpec(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		protocol             uint64
		onIsolation, refusal string
	}{
		"0.5.0":                     {5, "", "before 0.6.0"},
		"0.6.0":                     {6, "", ""},
		"0.6.0 with a newer key":    {6, fleet.OnIsolationContinue, "group g1 has on_isolation"},
		"this version with the key": {fleet.Protocol, fleet.OnIsolationContinue, ""},
	} {
		s, rec := newTestStore(t), withOnIsolation(tc.onIsolation)
		s.write(rec, false) // without a leader
		entries := s.ledBy(tc.protocol)
		_, err := errtest.Value(SpecOf("shop", entries)).Change(rec, "r")
		if (err == nil) != (tc.refusal == "") || err != nil && !strings.Contains(err.Error(), tc.refusal) {
			t.Errorf("%s: the change returns %v", name, err)
		}
		problem := StateOf("shop", entries, time.Now()).Problems[fleet.KeysOf("shop").Lease()]
		if strings.Contains(problem, "c1") != (tc.refusal != "") {
			t.Errorf("%s: the reported problem is %q", name, problem)
		}
	}
}

func TestRouteIsPlainAndAWrappedOneIsRead(t *testing.T) {
	t.Parallel()
	route := fleet.Route{Format: fleet.Format, Group: "main", GroupID: "G", Servers: []fleet.Member{{Node: "n1"}}, Synchronous: true}
	plain := string(errtest.Value(Encode(route)))
	if strings.Contains(plain, "synchronous_route") {
		t.Errorf("the route is written as %s", plain)
	}
	wrapped := `{"format":1,"group":"main","group_id":"needs-a-newer-proxy","servers":[],"synchronous_route":` + plain + `}`
	for _, value := range []string{plain, wrapped} {
		if got, err := Decode[fleet.Route]("routes/main", []byte(value)); err != nil || !reflect.DeepEqual(got, route) {
			t.Errorf("%s is read as %+v, %v", value, got, err)
		}
	}
}
