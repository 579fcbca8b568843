package restore

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Masterminds/semver/v3"
	"github.com/google/go-cmp/cmp"

	"github.com/redfleet/redfleet/internal/data/backup"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/data/tempserver"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

func TestCounted(t *testing.T) {
	for c, good := range map[[2]int64]bool{{10, 4}: true, {9, 4}: true, {9, 3}: true, {8, 3}: false, {11, 4}: false, {10, 5}: false, {10, 3}: false} {
		if err := checkCounts(keycopy.Count{Keys: c[0], Expiring: c[1]}, backup.Shard{Keys: 10, Expiring: 4, Fading: 1}); (err == nil) != good {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func named(text string) engine.Engine {
	name, version, _ := strings.Cut(text, " ")
	return engine.Engine{Name: name, Version: semver.MustParse(version)}
}

func TestWhichEngine(t *testing.T) {
	o := Options{Engines: []engine.Engine{named("valkey 7.2.5"), named("redis 6.2.6"), named("redis 8.8.0"), named("redis 7.2.1")}}
	if got, _ := o.engines(t.Context(), "redis 7.2.11"); fmt.Sprint(got) != "[redis 7.2.1 redis 8.8.0 redis 6.2.6 valkey 7.2.5]" {
		t.Error(got)
	}
	if _, err := (Options{Engines: []engine.Engine{}}).engines(t.Context(), "redis 7.2.11"); !errors.Is(err, engine.ErrMissing) {
		t.Error(err)
	}
}

// TestBlames checks which errors mark a backup as bad. Bad backups are skipped by restores and
// deleted sooner.
func TestBlames(t *testing.T) {
	for err, want := range map[error]bool{
		backup.ErrDamaged: true, errors.New("the store is away"): false, keycopy.ErrNewer: false,
		&loadError{named("redis 7.2.1"), tempserver.ErrRefused}: true, &loadError{named("redis 8.8.0"), errCount}: true,
		&loadError{named("redis 7.0.15"), tempserver.ErrRefused}: false, &loadError{named("valkey 9.1.0"), errCount}: false,
		&loadError{named("redis 7.2.1"), tempserver.ErrNoSpace}:                                                false,
		&loadError{named("redis 7.2.1"), fmt.Errorf("%w: no matching module type", tempserver.ErrUnsupported)}: false,
	} {
		if provesBackupBad(err, "redis 7.2.11") != want {
			t.Errorf("%v: want %v", err, want)
		}
	}
}

func TestGroupLike(t *testing.T) {
	nodes := []string{"n1", "n2", "n3"}
	in := fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{
		{Name: "main", Nodes: nodes, Prefer: "n1", Config: fleet.Directives{"maxmemory": {"1gb"}}, Backup: fleet.BackupSpec{To: "/mnt"}},
		{Name: "cluster", Topology: fleet.Cluster, Nodes: nodes, Port: 6389, Instances: 2},
	}}.WithDefaults()
	for _, was := range append(in.Groups, fleet.GroupSpec{}) {
		g := GroupLike(was, "copy", nodes, in)
		if _, errs := (fleet.Spec{Fleet: in.Fleet, Groups: append(in.Groups[:2:2], g)}).Validate(); len(errs) > 0 || g.Port != 6399 || g.Backup.To != "" ||
			g.Service == was.Service || len(g.Config) != len(was.Config) || was.Name != "" && g.Topology != was.Topology {
			t.Errorf("like %q: %+v, %v", was.Name, g, errs)
		}
	}
}

func TestGroupLikeInheritsNothingOfTheOriginalsIdentity(t *testing.T) {
	file := fleet.PasswordSpec{File: "/etc/shop.password"}
	in := fleet.Spec{Fleet: fleet.FleetSpec{Name: "shop"}, Groups: []fleet.GroupSpec{{
		Name: "main", Nodes: []string{"n1", "n2", "n3"}, Port: 6470, Password: file, Service: "redis", Prefer: "n2",
		TLS: fleet.TLSBoth, TLSPort: 7000, Durability: fleet.Fast, Config: fleet.Directives{"maxmemory": {"1gb"}},
		Sentinel: fleet.SentinelSpec{MasterName: "mymaster", Quorum: 3, Open: true, ParallelSyncs: 2, LostAfter: fleet.Duration(time.Second)},
		Users: []fleet.UserSpec{{Name: "app", Password: file, Keys: []string{"~*"}},
			{Name: "job", Certificate: true}},
		Certificates: fleet.CertificatesSpec{Life: fleet.Period(48 * time.Hour), Names: []string{"redis.example.com"}},
		Site:         &fleet.SiteSpec{Servers: []string{"10.2.0.11"}, Standby: true}, Backup: fleet.BackupSpec{To: "/mnt"},
	}}}.WithDefaults()
	// The nodes differ, but a proxy serves both groups; and port 6480 is the agent's.
	want := fleet.Spec{Fleet: in.Fleet, Groups: []fleet.GroupSpec{{
		Name: "copy", Nodes: []string{"n4", "n5", "n6"}, Port: 6490, TLS: fleet.TLSBoth, Config: in.Groups[0].Config,
		Sentinel:     fleet.SentinelSpec{Port: 26399, ParallelSyncs: 2, LostAfter: fleet.Duration(time.Second)},
		Users:        []fleet.UserSpec{{Name: "app", Keys: []string{"~*"}}, {Name: "job", Certificate: true}},
		Certificates: fleet.CertificatesSpec{Life: fleet.Period(48 * time.Hour)},
	}}}.WithDefaults().Groups[0]
	if diff := cmp.Diff(want, GroupLike(in.Groups[0], "copy", want.Nodes, in)); diff != "" {
		t.Error(diff)
	}
	if in.Groups[0].Users[0].Password != file {
		t.Error("the original was changed")
	}
}

func TestFormatErrorAdvice(t *testing.T) {
	err := &formatError{rdb.Aux{Server: "7.4.7"}, keycopy.ErrNewer}
	for group, want := range map[string]string{
		"redis 7.0.15": "upgrade the group", "redis 8.8.0": "Install the group's engine, redis 8.8.0", "valkey 9.1.0": "no version of valkey",
	} {
		if got := err.advise([]string{group}); !strings.Contains(got.Error(), want) {
			t.Errorf("%s: %v", group, got)
		}
	}
}
