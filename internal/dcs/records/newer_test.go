package records

import (
	"errors"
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

// TestNewerSettingsRaiseTheFormat checks that a spec is in format 3 exactly while it has a setting that 0.2.0 would drop.
func TestNewerSettingsRaiseTheFormat(t *testing.T) {
	t.Parallel()
	site := &fleet.SiteSpec{Servers: []string{"10.2.0.1"}}
	for name, set := range map[string]func(*fleet.SpecRecord, *fleet.GroupSpec){
		"modules":       func(_ *fleet.SpecRecord, g *fleet.GroupSpec) { g.Modules = []string{"rejson"} },
		"unixsocket":    func(_ *fleet.SpecRecord, g *fleet.GroupSpec) { g.Config = fleet.Directives{"unixsocket": {"yes"}} },
		"replace_after": func(_ *fleet.SpecRecord, g *fleet.GroupSpec) { g.ReplaceAfter = fleet.Duration(time.Hour) },
		"lost_after":    func(_ *fleet.SpecRecord, g *fleet.GroupSpec) { g.Sentinel.LostAfter = fleet.Duration(time.Second) },
		"site with TLS": func(_ *fleet.SpecRecord, g *fleet.GroupSpec) { g.Site, g.TLS = site, fleet.TLSOn },
		"adopted users": func(r *fleet.SpecRecord, g *fleet.GroupSpec) { r.Adopt[g.Name] = fleet.Adoption{Secured: true} },
	} {
		for byGroup, before := range map[bool]int{false: fleet.Format, true: byGroupFormat} {
			s, plain, rec := newTestStore(t), manyGroups(3), manyGroups(3)
			plain.Spec.Groups[0].Site = site
			set(&rec, &rec.Spec.Groups[1])
			rec.Spec = rec.Spec.WithDefaults()
			for _, step := range []struct {
				rec    fleet.SpecRecord
				format int
			}{{plain, before}, {rec, extendedFormat}, {plain, before}} {
				s.write(step.rec, byGroup)
				s.has(step.rec, 0)
				stored, err := SpecOf("shop", s.entries())
				if got := s.storedFormat(); got != step.format || err != nil || stored.ByGroup != byGroup {
					t.Errorf("%s, by group %t: format %d, want %d; read by group %t, %v", name, byGroup, got, step.format, stored.ByGroup, err)
				}
			}
		}
	}
}

func TestOlderLeader(t *testing.T) {
	t.Parallel()
	s, rec, key := newTestStore(t), manyGroups(1), fleet.KeysOf("shop").Lease()
	rec.Spec.Groups[0].Modules = []string{"rejson"}
	s.write(rec, false)
	for name, tc := range map[string]struct {
		lease consul.Entry
		older bool
	}{
		"0.2.0":        {consul.Entry{Key: key, Value: []byte("c1"), Session: "s"}, true},
		"this version": {consul.Entry{Key: key, Value: []byte("c1"), Session: "s", Flags: fleet.Protocol}, false},
		"no leader":    {consul.Entry{Key: key, Value: []byte("c1")}, false},
	} {
		entries := append(s.entries(), tc.lease)
		stored, errRead := SpecOf("shop", entries)
		_, errPlain := stored.Change(manyGroups(1), "r")
		if err := errors.Join(errRead, errPlain); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_, err := stored.Change(rec, "r")
		if refused := err != nil && strings.Contains(err.Error(), "group g0 has modules"); refused != tc.older {
			t.Errorf("%s: the change returns %v", name, err)
		}
		if problem := StateOf("shop", entries, time.Now()).Problems[key]; strings.Contains(problem, "c1") != tc.older {
			t.Errorf("%s: the reported problem is %q", name, problem)
		}
	}
}
