package records

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// ledBy returns the store's entries with a leader that reads the given format.
func (s *testStore) ledBy(format uint64) []consul.Entry {
	lease := consul.Entry{Key: fleet.KeysOf("shop").Lease(), Value: []byte("c1"), Session: "s", Flags: format}
	return append(s.entries(), lease)
}

// TestAccessSettingsRaiseTheFormat checks that a spec is in format 5 exactly while it has a setting that 0.4.0 would
// drop, whichever group has it, and that a leader of that version blocks the change.
func TestAccessSettingsRaiseTheFormat(t *testing.T) {
	t.Parallel()
	for name, set := range map[string]func(*fleet.SpecRecord, *fleet.GroupSpec){
		"default_user": func(_ *fleet.SpecRecord, g *fleet.GroupSpec) {
			g.DefaultUser = &fleet.DefaultUserSpec{Commands: []string{"+@all", "-keys"}}
		},
		"a sentinel password": func(r *fleet.SpecRecord, g *fleet.GroupSpec) {
			r.Adopt[g.Name] = fleet.Adoption{SentinelPassword: true}
		},
	} {
		for _, byGroup := range []bool{false, true} {
			s, lower, rec := newTestStore(t), manyGroups(2), manyGroups(2)
			lower.Spec.Groups[0].Durability, rec.Spec.Groups[0].Durability = fleet.Synchronous, fleet.Synchronous
			set(&rec, &rec.Spec.Groups[1])
			rec.Spec = rec.Spec.WithDefaults()
			s.write(rec, byGroup)
			s.has(rec, 0)
			for flags, older := range map[uint64]bool{synchronousFormat: true, fleet.Protocol: false} {
				stored, err := SpecOf("shop", s.ledBy(flags))
				errtest.Must(t, err)
				_, err = stored.Change(lower, "r")
				errtest.Must(t, err)
				_, err = stored.Change(rec, "r")
				problem := StateOf("shop", s.ledBy(flags), time.Now()).Problems[fleet.KeysOf("shop").Lease()]
				if (err != nil) != older || (problem != "") != older {
					t.Errorf("%s, a leader of format %d: error %v, problem %q", name, flags, err, problem)
				}
			}
			raised := s.storedFormat()
			if s.write(lower, byGroup); raised != accessFormat || s.storedFormat() != synchronousFormat {
				t.Errorf("the format is %d with %s, and %d without it", raised, name, s.storedFormat())
			}
		}
	}
}

// TestRecoveryPolicyRaisesTheFormat checks that 0.5.0 cannot drop the keys that it does not know.
func TestRecoveryPolicyRaisesTheFormat(t *testing.T) {
	t.Parallel()
	const hour = fleet.Duration(time.Hour)
	for _, c := range []struct {
		policy fleet.GroupSpec
		format int
	}{
		{fleet.GroupSpec{ReplaceAfter: hour}, extendedFormat},
		{fleet.GroupSpec{ReplaceAfter: hour, ReplaceOntoSurvivors: true}, responseFormat},
		{fleet.GroupSpec{PromoteAfter: hour}, responseFormat},
	} {
		s, rec := newTestStore(t), manyGroups(2)
		g := &rec.Spec.Groups[1]
		*g = fleet.GroupSpec{Name: g.Name, Nodes: g.Nodes, Topology: fleet.Cluster}.WithPoliciesOf(c.policy)
		rec.Spec = rec.Spec.WithDefaults()
		s.write(rec, false)
		s.has(rec, 0)
		if got := s.storedFormat(); got != c.format {
			t.Errorf("%+v: the format is %d", c.policy, got)
		}
	}
}

// TestOnIsolationRaisesTheFormat checks that 0.6.0 can neither drop the key, nor is locked out by its default.
func TestOnIsolationRaisesTheFormat(t *testing.T) {
	t.Parallel()
	for value, refused := range map[string]bool{fleet.OnIsolationPause: false, fleet.OnIsolationContinue: true} {
		s, rec := newTestStore(t), manyGroups(2)
		rec.Spec.Groups[1].OnIsolation = value
		rec.Spec = rec.Spec.WithDefaults()
		s.write(rec, false)
		s.has(rec, 0)
		stored, err := SpecOf("shop", s.ledBy(responseFormat))
		errtest.Must(t, err)
		if _, err := stored.Change(rec, "next"); (err != nil) != refused {
			t.Errorf("%s under a leader of 0.6.0: %v", value, err)
		}
	}
}

// TestFaultResponsesRaiseTheFormat checks that 0.5.0 can neither drop these keys, nor is locked out by their defaults.
func TestFaultResponsesRaiseTheFormat(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		onReplicaError, onSlowDisk string
		format                     int
	}{
		{fleet.OnReplicaErrorExit, fleet.OnSlowDiskFailover, synchronousFormat},
		{fleet.OnReplicaErrorResync, "", responseFormat},
		{"", fleet.OnSlowDiskStay, responseFormat},
	} {
		s, rec := newTestStore(t), manyGroups(2)
		g := &rec.Spec.Groups[1]
		g.Durability, g.OnReplicaError, g.OnSlowDisk = fleet.Synchronous, c.onReplicaError, c.onSlowDisk
		rec.Spec = rec.Spec.WithDefaults()
		s.write(rec, false)
		s.has(rec, 0)
		if got := s.storedFormat(); got != c.format {
			t.Errorf("%+v: the format is %d", c, got)
		}
		for flags, refuses := range map[uint64]bool{accessFormat: c.format == responseFormat, fleet.Protocol: false} {
			stored, err := SpecOf("shop", s.ledBy(flags))
			errtest.Must(t, err)
			if _, err = stored.Change(rec, "r"); (err != nil) != refuses {
				t.Errorf("%+v, a leader of format %d: the change returns %v", c, flags, err)
			}
		}
	}
}

func TestOlderLeaderCannotCloseSentinels(t *testing.T) {
	t.Parallel()
	s, open := newTestStore(t), manyGroups(2)
	open.Spec.Groups[0].Sentinel.Open = true
	s.write(open, false)
	for flags, older := range map[uint64]bool{synchronousFormat: true, fleet.Protocol: false} {
		stored, err := SpecOf("shop", s.ledBy(flags))
		errtest.Must(t, err)
		for _, allowed := range []fleet.SpecRecord{open, manyGroups(1)} {
			_, err = stored.Change(allowed, "r")
			errtest.Must(t, err)
		}
		if _, err = stored.Change(manyGroups(2), "r"); (err != nil) != older {
			t.Errorf("a leader of format %d: the change returns %v", flags, err)
		}
	}
}
