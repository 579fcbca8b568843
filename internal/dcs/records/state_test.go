package records

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func entry(key, value, session string) consul.Entry {
	return consul.Entry{Key: "redfleet/shop/" + key, Value: []byte(value), Session: session}
}

func TestWorldOf(t *testing.T) {
	state := StateOf("shop", []consul.Entry{
		entry("", "", ""),
		entry("control", `{"format":1,"fleet_id":"f","committed":4}`, ""),
		entry("event/01", `{"what":"elected"}`, ""),
		entry("goal/n1", `{"format":1,"node":"n1","epoch":4}`, ""),
		entry("goal/n2", ``, ""),
		entry("goal/n3", `{"format":1,"no`, ""),
		entry("group/main", `{"format":1,"name":"main","phase":"serving"}`, ""),
		entry("lease", `c1`, "s"),
		entry("report/n1", `{"format":1,"node":"n1"}`, "s1"),
		entry("report/n2", `{"format":1,"node":"n2"}`, ""),
		entry("report/n3", `{"format":9,"node":"n3"}`, "s3"),
		entry("report/n4", ``, "s4"),
		entry("secret/main", `{"format":1}`, ""),
		entry("spec", `{"format":1,"spec":{"fleet":{"name":"shop"},"groups":[{"name":"main","nodes":["n1"]}]}}`, ""),
		entry("unheard/of", `x`, ""),
	}, now)

	if state.Spec == nil || state.Spec.Spec.Groups[0].Port != 6379 {
		t.Errorf("the spec came without its defaults: %+v", state.Spec)
	}
	if state.Control == nil || state.Control.Committed != 4 {
		t.Errorf("control: %+v", state.Control)
	}
	if len(state.Goals) != 1 || state.Goals["n1"].Epoch != 4 {
		t.Errorf("goals: %+v", state.Goals)
	}
	if state.Groups["main"].Phase != fleet.PhaseServing {
		t.Errorf("groups: %+v", state.Groups)
	}
	alive := map[string]bool{}
	for node, r := range state.Reports {
		alive[node] = r.Alive
	}
	if diff := cmp.Diff(map[string]bool{"n1": true, "n2": false, "n3": true}, alive); diff != "" {
		t.Errorf("reports (alive): %s", diff)
	}
	if p := state.Reports["n3"].Problem; !strings.Contains(p, "newer") {
		t.Errorf("the newer report has the problem %q", p)
	}
	if p := state.Problems["redfleet/shop/goal/n3"]; len(state.Problems) != 1 || p == "" {
		t.Errorf("problems: %v", state.Problems)
	}
}

// fakeReader returns canned Consul responses.
type fakeReader struct {
	entries []consul.Entry
	err     error
	asked   []string
}

func (f *fakeReader) List(_ context.Context, prefix string, _ ...string) ([]consul.Entry, error) {
	f.asked = append(f.asked, prefix)
	return f.entries, f.err
}

func (f *fakeReader) Services(_ context.Context, name string) ([]fleet.ServiceEntry, error) {
	f.asked = append(f.asked, name)
	return []fleet.ServiceEntry{{Service: name, ID: "shop-n1-redis-" + name, Silence: &fleet.MissedCheck{Why: "is silent", Index: 7}}}, f.err
}

func TestLoadWorld(t *testing.T) {
	spec := entry("spec", `{"format":1,"spec":{"fleet":{"name":"shop"},"groups":[{"name":"main","nodes":["n1"]},{"name":"b","service":"other","nodes":["n1"],"port":7000}]}}`, "")
	f := &fakeReader{entries: []consul.Entry{spec, entry("lease", "c1", "s")}}
	state, err := LoadState(context.Background(), f, "shop", now, true)
	errtest.Must(t, err)
	if diff := cmp.Diff([]string{"redfleet/shop/", "shop-main", "other"}, f.asked); diff != "" {
		t.Errorf("asked for: %s", diff)
	}
	if len(state.Services) != 2 || !state.Now.Equal(now) {
		t.Errorf("world: %+v", state)
	}

	if s := state.Silent[fleet.QualifiedID("n1", "redis-other")]; len(state.Silent) != 2 || s.Index != 7 {
		t.Errorf("silent: %v", state.Silent)
	}

	state, err = LoadState(context.Background(), f, "shop", now, false)
	if err != nil || state.Services != nil {
		t.Errorf("services %v were read unasked (%v)", state.Services, err)
	}

	f.err = consul.ErrUnavailable
	if _, err = LoadState(context.Background(), f, "shop", now, true); !errors.Is(err, consul.ErrUnavailable) {
		t.Errorf("error %v, want %v", err, consul.ErrUnavailable)
	}
}

// pairedReader answers a request for a service only together with another.
type pairedReader struct {
	fakeReader
	meet chan struct{}
}

func (r *pairedReader) Services(ctx context.Context, name string) ([]fleet.ServiceEntry, error) {
	select {
	case r.meet <- struct{}{}:
	case <-r.meet:
	case <-ctx.Done():
	}
	return []fleet.ServiceEntry{{Service: name}}, ctx.Err()
}

func TestServicesOfManyGroupsAreReadConcurrently(t *testing.T) {
	var spec fleet.SpecRecord
	var want []fleet.ServiceEntry
	for i := range 30 {
		spec.Spec.Groups = append(spec.Spec.Groups, fleet.GroupSpec{Service: fmt.Sprint("s", i)})
		want = append(want, fleet.ServiceEntry{Service: fmt.Sprint("s", i)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	got, err := Services(ctx, &pairedReader{meet: make(chan struct{})}, &spec)
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("%v%s", err, diff)
	}
}

func TestLoadWorldOfNothing(t *testing.T) {
	state, err := LoadState(context.Background(), &fakeReader{}, "shop", now, true)
	if err != nil || state.Spec != nil || state.Services == nil {
		t.Errorf("an empty Consul gave %+v, %v", state, err)
	}
}

// TestLeader checks that the leader is empty if no session holds the lease, and unknown if the
// token cannot read it.
func TestLeader(t *testing.T) {
	for name, c := range map[string]struct {
		entries []consul.Entry
		hidden  bool
		want    string
	}{
		"held":        {[]consul.Entry{entry("lease", "c1", "s")}, false, "c1"},
		"given up":    {[]consul.Entry{entry("lease", "c1", "")}, false, ""},
		"never taken": {nil, false, ""},
		"hidden":      {nil, true, "unknown"},
	} {
		state, err := LoadState(context.Background(), leaseReader{&fakeReader{entries: c.entries}, c.hidden}, "shop", now, true)
		got := "unknown"
		if state.Leader != nil {
			got = *state.Leader
		}
		if err != nil || got != c.want {
			t.Errorf("%s: the leader is %q, want %q (%v)", name, got, c.want, err)
		}
	}
}

// leaseReader denies access to the lease if hidden is set.
type leaseReader struct {
	*fakeReader
	hidden bool
}

func (r leaseReader) List(ctx context.Context, prefix string, need ...string) ([]consul.Entry, error) {
	if r.hidden && strings.HasSuffix(prefix, "/lease") {
		return nil, consul.ErrDenied
	}
	return r.fakeReader.List(ctx, prefix, need...)
}

// TestASecretWithoutItsGroup checks that the group record is reported missing, since both are
// created together.
func TestASecretWithoutItsGroup(t *testing.T) {
	spec := entry("spec", `{"format":1,"spec":{"fleet":{"name":"shop"},"groups":[{"name":"main","nodes":["n1"]}]}}`, "")
	state := StateOf("shop", []consul.Entry{entry("secret/main", `{"format":1}`, ""), entry("secret/of-no-group", `{"format":1}`, ""), spec}, now)
	const key = "redfleet/shop/group/main"
	if p := state.Problems[key]; len(state.Problems) != 1 || !strings.Contains(p, key+" is missing, but redfleet/shop/secret/main") {
		t.Errorf("problems: %v", state.Problems)
	}
	if state = StateOf("shop", []consul.Entry{entry("secret/main", ``, ""), spec}, now); len(state.Problems) != 0 {
		t.Errorf("of a secret that was never written: %v", state.Problems)
	}
}
