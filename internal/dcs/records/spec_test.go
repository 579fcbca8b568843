package records

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// manyGroups returns a spec with n groups and entries in each per-group map, including one for an
// absent group.
func manyGroups(n int) fleet.SpecRecord {
	rec := fleet.SpecRecord{Format: fleet.Format, Spec: fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}},
		Passwords: map[string]string{"g1": "sealed", "gone": "kept"}, InitialMaster: map[string]string{"g0": "a0"},
		Adopt: map[string]fleet.Adoption{"g1": {Instances: []fleet.AdoptedInstance{{Node: "a1", Addr: fleet.Addr{Host: "10.0.0.1", Port: 6379}}}}}}
	for i := n - 1; i >= 0; i-- { // not in key order
		rec.Spec.Groups = append(rec.Spec.Groups, fleet.GroupSpec{Name: fmt.Sprint("g", i), Nodes: []string{fmt.Sprint("a", i), fmt.Sprint("b", i), fmt.Sprint("c", i)}})
	}
	rec.Spec = rec.Spec.WithDefaults()
	return rec
}

// testStore is a Consul with a spec.
type testStore struct {
	t      *testing.T
	client *consul.Client
	// writes is the number of transactions still allowed, or negative for no limit.
	writes    atomic.Int32
	revisions int
	stand     *devconsultest.Server
	// then, if set, is called after each transaction.
	then func()
}

func newTestStore(t *testing.T) *testStore {
	t.Helper()
	s, stand := &testStore{t: t}, devconsultest.New(devconsul.Options{})
	s.stand = stand
	s.writes.Store(-1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && s.writes.Load() >= 0 && s.writes.Add(-1) < 0 {
			s.writes.Store(0)
			http.Error(w, "No cluster leader", http.StatusInternalServerError)
			return
		}
		stand.Handler().ServeHTTP(w, r)
		if r.Method != http.MethodGet && s.then != nil {
			s.then()
		}
	}))
	var err error
	if s.client, err = consul.New(consul.Options{Address: server.URL}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.client.Close(); stand.Close(); server.Close() })
	return s
}

func (s *testStore) entries() []consul.Entry {
	s.t.Helper()
	entries, err := s.client.List(s.t.Context(), fleet.KeysOf("shop").Prefix())
	errtest.Must(s.t, err)
	return entries
}

func (s *testStore) change(rec fleet.SpecRecord, byGroup bool) SpecChange {
	s.t.Helper()
	stored, err := SpecOf("shop", s.entries())
	errtest.Must(s.t, err)
	s.revisions++
	stored.ByGroup = byGroup
	c, err := stored.Change(rec, fmt.Sprintf("%010d", s.revisions))
	errtest.Must(s.t, err)
	return c
}

func (s *testStore) write(rec fleet.SpecRecord, byGroup bool) SpecChange {
	s.t.Helper()
	c := s.change(rec, byGroup)
	if _, err := c.Write(s.t.Context(), s.client); err != nil {
		s.t.Fatal(err)
	}
	return c
}

// has checks the stored spec and, unless keys is 0, the number of keys.
func (s *testStore) has(want fleet.SpecRecord, keys int) {
	s.t.Helper()
	entries := s.entries()
	state := StateOf("shop", entries, time.Now())
	if diff := cmp.Diff(&want, state.Spec); diff != "" || len(state.Problems) > 0 {
		s.t.Fatalf("problems %v, and the spec:\n%s", state.Problems, diff)
	}
	if keys > 0 && len(entries) != keys {
		s.t.Errorf("%d keys, want %d", len(entries), keys)
	}
}

// TestSpecByGroup checks that both storage formats are equivalent, and that a change writes only
// the changed groups and leaves no stale keys.
func TestSpecByGroup(t *testing.T) {
	t.Parallel()
	s, rec := newTestStore(t), manyGroups(3)
	s.write(rec, false)
	s.has(rec, 1)
	s.write(rec, true)
	s.has(rec, 4)
	if _, err := Decode[fleet.SpecRecord]("spec", s.entries()[0].Value); !errors.Is(err, ErrNewer) {
		t.Errorf("a reader of one record takes the list of parts with the error %v", err)
	}
	rec.Spec.Groups[1].Port, rec.Spec.Groups = 7000, rec.Spec.Groups[1:]
	if c := s.write(rec, true); len(c.Parts) != 1 || !strings.Contains(c.Parts[0].Key(), "/spec/g1/") {
		t.Errorf("for one changed group it writes %v", c.Parts)
	}
	s.has(rec, 3)
	s.write(rec, false)
	s.has(rec, 1)
}

// TestSpecIsCut checks that a write interrupted after any transaction leaves the old or new spec
// intact, and that the next write cleans up.
func TestSpecIsCut(t *testing.T) {
	t.Parallel()
	const groups = 2*consul.MaxTxnOps + 1
	for _, form := range [][2]bool{{false, true}, {true, true}, {true, false}} {
		olds, news := 0, 0
		for writes := range int32(8) {
			s, was, next := newTestStore(t), manyGroups(groups), manyGroups(groups)
			for i := range next.Spec.Groups {
				next.Spec.Groups[i].Port = 7000
			}
			s.write(was, form[0])
			s.writes.Store(writes)
			if _, err := s.change(next, form[1]).Write(t.Context(), s.client); err != nil {
				s.has(was, 0)
				olds++
			} else {
				s.has(next, 0)
				news++
			}
			s.writes.Store(-1)
			s.write(next, true)
			s.has(next, groups+1)
		}
		if olds == 0 || news == 0 {
			t.Errorf("by group %v: %d cuts left the old spec, %d the new one", form, olds, news)
		}
	}
}

// TestTwoWriteASpec checks that the later of two concurrent writers fails at any stage without
// damaging the other's spec.
func TestTwoWriteASpec(t *testing.T) {
	t.Parallel()
	for _, staged := range []bool{false, true} {
		s, first, second := newTestStore(t), manyGroups(3), manyGroups(3)
		s.write(manyGroups(3), true)
		first.Spec.Groups[0].Port, second.Spec.Groups[0].Port = 7001, 7002
		late := s.change(second, true)
		if staged {
			if _, err := s.client.Txn(t.Context(), late.Parts...); err != nil {
				t.Fatal(err)
			}
			late.Parts = nil
		}
		s.write(first, true)
		if _, err := late.Write(t.Context(), s.client); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("the second write: %v", err)
		}
		s.has(first, 4)
	}
}

// TestSpecWhileConsulIsRestored checks that a spec never refers to parts lost in a restore.
func TestSpecWhileConsulIsRestored(t *testing.T) {
	t.Parallel()
	for _, groups := range []int{3, 2 * consul.MaxTxnOps} {
		s := newTestStore(t)
		s.write(manyGroups(2), true)
		saved := s.stand.Snapshot()
		s.then = sync.OnceFunc(func() { s.stand.Restore(saved) })
		if _, err := s.change(manyGroups(groups), true).Write(t.Context(), s.client); !errors.Is(err, consul.ErrConflict) {
			t.Errorf("%d groups: %v", groups, err)
		}
		s.has(manyGroups(2), 3)
	}
}

// TestSpecWithoutAPart checks that readers and writers reject an incomplete spec instead of
// dropping the group.
func TestSpecWithoutAPart(t *testing.T) {
	t.Parallel()
	for want, harm := range map[string]func(part string) consul.Op{
		"is missing, or hidden":     consul.Delete,
		"is not the spec of group":  func(part string) consul.Op { return consul.Set(part, []byte(`{"format":1}`)) },
		"written by a newer redfle": func(string) consul.Op { return consul.Set(fleet.KeysOf("shop").Spec(), []byte(`{"format":99}`)) },
		"neither a spec nor":        func(string) consul.Op { return consul.Set(fleet.KeysOf("shop").Spec(), []byte(`{"format":3}`)) },
	} {
		s := newTestStore(t)
		if _, err := s.client.Txn(t.Context(), harm(s.write(manyGroups(3), true).Parts[1].Key())); err != nil {
			t.Fatal(err)
		}
		state := StateOf("shop", s.entries(), time.Now())
		_, err := SpecOf("shop", s.entries())
		if problem := state.Problems[fleet.KeysOf("shop").Spec()]; state.Spec != nil || !strings.Contains(problem, want) || err == nil {
			t.Errorf("want %q; the problem is %q, a writer's error %v", want, problem, err)
		}
	}
}

// TestOneGroupOfASpec checks that LoadGroup reads only that group's part.
func TestOneGroupOfASpec(t *testing.T) {
	t.Parallel()
	s, k := newTestStore(t), fleet.KeysOf("shop")
	s.write(manyGroups(11), true)
	ops := []consul.Op{consul.Set(k.Group("g1"), nil), consul.Set(k.Control(), nil)}
	for _, node := range []string{"a1", "b1", "c1"} {
		ops = append(ops, consul.Set(k.Goal(node), nil), consul.Set(k.Report(node), nil), consul.Set(k.News(node), nil))
	}
	if _, err := s.client.Txn(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	state, err := LoadGroup(t.Context(), s.client, "shop", "g1", time.Now())
	if err != nil || state.Spec == nil || len(state.Spec.Spec.Groups) != 1 || state.Spec.Spec.Groups[0].Name != "g1" || state.Spec.Passwords["g1"] != "sealed" {
		t.Errorf("%+v, %v", state.Spec, err)
	}
}
