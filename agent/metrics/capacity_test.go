package metrics

import (
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const mib, gib = 1 << 20, 1 << 30

// meteredServer is a server with 1 GiB of data on a roomy node.
type meteredServer struct {
	meter CapacityMeter
	now   time.Time
	info  redis.Info
	host  Host
}

func newMeteredServer() *meteredServer {
	return &meteredServer{now: time.Unix(1e9, 0), info: redis.Info{UsedMemory: gib, MaxMemory: 2 * gib, Policy: "noeviction", Keys: 100},
		host: Host{FreeDisk: 50 * gib, DiskSize: 100 * gib, FreeMemory: 8 * gib, MemorySize: 16 * gib}}
}

func (s *meteredServer) sampleAfter(d time.Duration) fleet.Capacity {
	s.now = s.now.Add(d)
	return s.meter.Sample(s.now, &s.info, func() Host { return s.host })
}

func TestCapacity(t *testing.T) {
	used := func(percent int64, policy string) func(*meteredServer) {
		return func(s *meteredServer) {
			s.info.MaxMemory, s.info.UsedMemory, s.info.Policy = 100*mib, percent*mib, policy
		}
	}
	for name, c := range map[string]struct {
		change func(*meteredServer)
		want   fleet.Capacity
	}{
		"enough room": {func(*meteredServer) {}, fleet.Capacity{}},
		"no room for a copy": {func(s *meteredServer) { s.host.FreeDisk = gib },
			fleet.Capacity{Disk: fleet.Shortage{Free: gib, Needed: gib + 64*mib}}},
		"little data on a full disk": {func(s *meteredServer) { s.info.UsedMemory, s.host.FreeDisk = mib, 20*mib },
			fleet.Capacity{Disk: fleet.Shortage{Free: 20 * mib, Needed: gib}}},
		"a rewrite uses its room": {func(s *meteredServer) { s.info.AOFRewrite, s.host.FreeDisk, s.host.FreeMemory = true, gib/2, mib },
			fleet.Capacity{}},
		"a rewrite fills the disk": {func(s *meteredServer) { s.info.AOFRewrite, s.host.FreeDisk = true, mib },
			fleet.Capacity{Disk: fleet.Shortage{Free: mib, Needed: gib + 64*mib}}},
		"no room for a fork": {func(s *meteredServer) { s.host.FreeMemory = 100 * mib },
			fleet.Capacity{Fork: fleet.Shortage{Free: 100 * mib, Needed: gib / 4}}},
		"an unknown host":     {func(s *meteredServer) { s.host = Host{} }, fleet.Capacity{}},
		"a queue at 79%":      {used(79, "noeviction"), fleet.Capacity{}},
		"a queue at 92%":      {used(92, "noeviction"), fleet.Capacity{MemoryPercent: 92}},
		"a queue at 96%":      {used(96, "noeviction"), fleet.Capacity{MemoryPercent: 96, NearlyFull: true}},
		"a full cache":        {used(100, "allkeys-lru"), fleet.Capacity{}},
		"no key has a TTL":    {used(92, "volatile-lru"), fleet.Capacity{MemoryPercent: 92}},
		"most keys have one":  {func(s *meteredServer) { used(100, "volatile-lru")(s); s.info.Expiring = 90 }, fleet.Capacity{}},
		"a replica's buffer":  {func(s *meteredServer) { used(92, "noeviction")(s); s.info.Uncounted = 20 * mib }, fleet.Capacity{}},
		"an enlarged backlog": {func(s *meteredServer) { used(82, "noeviction")(s); s.info.Backlog = 15 * mib }, fleet.Capacity{}},
		"no limit":            {func(s *meteredServer) { s.info.MaxMemory = 0 }, fleet.Capacity{}},
	} {
		s := newMeteredServer()
		c.change(s)
		if got := s.sampleAfter(0); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestCapacityDoesNotFlap(t *testing.T) {
	s := newMeteredServer()
	s.info.MaxMemory, s.host.FreeDisk = gib*100/81, gib
	first := s.sampleAfter(0)
	s.info.MaxMemory, s.host.FreeDisk = gib*100/78, gib+100*mib
	if got := s.sampleAfter(hostInterval); got != first || got.MemoryPercent == 0 || !got.Disk.IsShort() {
		t.Errorf("just past the thresholds, %+v became %+v", first, got)
	}
	if got := s.sampleAfter(figuresInterval); got.MemoryPercent != 78 || got.Disk.Free != s.host.FreeDisk {
		t.Errorf("the figures are outdated: %+v", got)
	}
	s.info.MaxMemory, s.host.FreeDisk = gib*100/74, 2*gib
	if got := s.sampleAfter(hostInterval); got != (fleet.Capacity{}) {
		t.Errorf("after the remedy: %+v", got)
	}
}

func TestEvictionsAreReportedForAMinute(t *testing.T) {
	s := newMeteredServer()
	s.info.Evicted = 5
	if s.sampleAfter(0).Evicting {
		t.Error("evictions from before the agent's start count")
	}
	s.info.Evicted++
	if !s.sampleAfter(time.Second).Evicting || !s.sampleAfter(evictingFor-1).Evicting || s.sampleAfter(1).Evicting {
		t.Error("an eviction is not reported for exactly a minute")
	}
}
