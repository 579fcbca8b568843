package metrics

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/kernel"
)

// server is a fake server that is polled once a second.
type server struct {
	Meter
	info        redis.Info
	ping, fsync time.Duration
}

func newServer(t *testing.T) *server {
	s := &server{info: redis.Info{UsedMemory: 1000 << 20, Commands: 1 << 40, Errors: 1 << 39}}
	s.Meter = Meter{Dir: t.TempDir(), PID: os.Getpid(), Root: os.DirFS("/"), Now: time.Now, Effects: effect.New(func(ctx context.Context, _ effect.Label, at effect.Point) error {
		if at == effect.Before {
			select {
			case <-time.After(s.fsync):
			case <-ctx.Done():
			}
		}
		return nil
	})}
	return s
}

// samples polls n times, adding commands and errors before each poll, and returns the last result.
func (s *server) samples(t *testing.T, n int, commands, errors int64) (m *fleet.Measurements) {
	for range n {
		s.info.Commands, s.info.Errors = s.info.Commands+commands, s.info.Errors+errors
		m = s.Sample(t.Context(), &s.info, func(context.Context) error { time.Sleep(s.ping); return nil })
		time.Sleep(time.Second)
	}
	return m
}

func TestPace(t *testing.T) {
	ms := func(n time.Duration) fleet.Duration { return fleet.Duration(n * time.Millisecond) }
	for name, tc := range map[string]struct {
		ping, fsync      time.Duration
		commands, errors int64
		want             fleet.Performance
	}{
		"quick":                {fleet.QuickAnswer, fleet.QuickFsync, 20, 0, fleet.Performance{}},
		"slow":                 {5 * time.Millisecond, 128 * time.Millisecond, 20, 0, fleet.Performance{Latency: ms(8), Fsync: ms(128)}},
		"a disk that hangs":    {0, time.Hour, 20, 0, fleet.Performance{Fsync: ms(2048)}},
		"a few errors":         {0, 0, 20, 1, fleet.Performance{}},
		"many errors":          {0, 0, 1000, 255, fleet.Performance{Errors: 25}},
		"commands are refused": {0, 0, 20, 500, fleet.Performance{Errors: 100}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(t)
				s.ping, s.fsync = tc.ping, tc.fsync
				if m := s.samples(t, 3, tc.commands, tc.errors); m != nil {
					t.Errorf("after 2 s: %+v", m)
				}
				m := s.samples(t, 1, tc.commands, tc.errors)
				if m == nil || m.Performance != tc.want || m.Used != 960<<20 || m.FreeDisk <= 0 || m.FreeMemory <= 0 || len(m.Unknown) > 0 || m.Saving {
					t.Errorf("%+v, want %+v", m, tc.want)
				}
				if files, err := os.ReadDir(s.Dir); len(files) > 0 || err != nil {
					t.Errorf("left behind: %v, %v", files, err)
				}
			})
		})
	}
}

// TestWhatIsReportedAtOnce checks that a save is reported immediately, and measurements once per
// interval. A counter reset starts a new interval.
func TestWhatIsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.samples(t, 4, 100, 0)
		for _, info := range []redis.Info{{Snapshot: true}, {AOFRewrite: true}} {
			s.info = info
			if m := s.samples(t, 1, 100, 50); !m.Saving || m.Errors != 0 {
				t.Errorf("%+v", m)
			}
		}
		if m := s.samples(t, 2, 100, 50); m.Errors != 50 {
			t.Errorf("%+v", m)
		}
	})
}

func TestWhatIsNotKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t)
		s.Dir, s.Root = filepath.Join(s.Dir, strings.Repeat("gone", 50)), fstest.MapFS{"proc/meminfo": {Data: []byte("MemTotal: 1 kB\n")}}
		m := s.samples(t, 4, 0, 0)
		for gate, want := range map[fleet.Gate]string{fleet.GateDisk: "no such file", fleet.GateFsync: "no such file", fleet.GateMemory: "no MemAvailable"} {
			if got := m.Unknown[gate]; !strings.Contains(got, want) || len(got) > maxErrorRunes {
				t.Errorf("%s: %q", gate, got)
			}
		}
	})
}

func TestFreeMemory(t *testing.T) {
	const unit = "sys/fs/cgroup/system.slice/redis.service/"
	for name, tc := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no control groups": {nil, 1024},
		"no limit":          {map[string]string{unit + "memory.max": "max\n"}, 1024},
		"a high limit":      {map[string]string{unit + "memory.max": "9000\n", unit + "memory.current": "100\n"}, 1024},
		"the unit's limit": {map[string]string{unit + "memory.max": "900\n", unit + "memory.current": "800\n",
			unit + "memory.stat": "anon 770\ninactive_file 20\nactive_file 10\n"}, 130},
		"a container's limit": {map[string]string{"sys/fs/cgroup/memory.max": "900\n", "sys/fs/cgroup/memory.current": "850\n"}, 50},
	} {
		root := fstest.MapFS{"proc/meminfo": {Data: []byte("MemFree: 0 kB\nMemAvailable:       1 kB\n")}}
		for file, text := range tc.files {
			root[file], root["proc/7/cgroup"] = &fstest.MapFile{Data: []byte(text)}, &fstest.MapFile{Data: []byte("0::/system.slice/redis.service\n")}
		}
		if got, err := kernel.FreeMemory(root, 7); got != tc.want || err != nil {
			t.Errorf("%s: %d, %v; want %d", name, got, err, tc.want)
		}
	}
}
