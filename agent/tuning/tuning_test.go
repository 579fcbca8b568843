package tuning

import (
	"strconv"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
)

const mib = 1 << 20

// server is a master with two replicas, 1 GiB of data and a maxmemory of 2 GiB.
type server struct {
	redis.Info
	goal  fleet.InstanceGoal
	state State
	now   time.Time
	free  int64
	peers int
}

func newServer() *server {
	s := &server{now: time.Unix(1000, 0), free: 8192 * mib, peers: 2, Info: redis.Info{RunID: "first", Version: "7.0.15", Role: fleet.RoleMaster,
		Offset: 100, UsedMemory: 1024 * mib, MaxMemory: 2048 * mib, BacklogSize: 64 * mib}}
	for _, host := range []string{"n1", "n2", "n3"} {
		s.goal.Servers = append(s.goal.Servers, fleet.Member{Addr: fleet.Addr{Host: host}})
		s.Replicas = append(s.Replicas, redis.Replica{Addr: fleet.Addr{Host: host}, State: redis.Online, Offset: 100})
	}
	s.Replicas, s.goal.Config = s.Replicas[1:], fleet.Directives{MaxMemory: {"2gb"}}
	return s
}

func (s *server) poll() Values {
	s.now = s.now.Add(time.Second)
	return s.state.Next(&s.goal, &s.Info, true, Host{
		SkipsCompression: func() bool { return true }, FreeMemory: func() int64 { return s.free }, RunningPeers: func() int { return s.peers },
	}, s.now)
}

func TestBacklogForAnAbsentReplica(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*server)
		want int64
	}{
		"half the headroom":         {func(*server) {}, 544},
		"the backlog fills":         {func(s *server) { s.UsedMemory, s.Backlog = 1524*mib, 500*mib }, 544},
		"the data grows":            {func(s *server) { s.UsedMemory = 1920 * mib }, 96},
		"the memory is full":        {func(s *server) { s.UsedMemory = 2048 * mib }, 0},
		"no maxmemory":              {func(s *server) { s.MaxMemory = 0 }, 1088},
		"a manual maxmemory":        {func(s *server) { s.goal.Config = nil }, 0},
		"maxmemory has risen":       {func(s *server) { s.MaxMemory += 484 * mib }, 544},
		"the node has less memory":  {func(s *server) { s.free = 192 * mib }, 128},
		"it is saving":              {func(s *server) { s.Replicas = s.Replicas[:2]; s.Replicas[1].Silence = silentAfter }, 544},
		"it is catching up":         {func(s *server) { s.Replicas, s.Offset = s.Replicas[:2], 100*mib }, 544},
		"it is back":                {func(s *server) { s.Replicas = s.Replicas[:2] }, 0},
		"it syncs in full":          {func(s *server) { s.Replicas = s.Replicas[:2]; s.Replicas[1].State = "wait_bgsave" }, 0},
		"the backlog has passed it": {func(s *server) { s.BacklogStart = 102 }, 0},
		"it stays away":             {func(s *server) { s.now = s.now.Add(maxDuration) }, 0},
		"it has left the group":     {func(s *server) { s.goal.Servers = s.goal.Servers[:2] }, 0},
		"Redis 6.2":                 {func(s *server) { s.Version = "6.2.6" }, 0},
	} {
		s := newServer()
		if got := s.poll(); got != (Values{}) {
			t.Fatalf("a healthy master gets %q", got)
		}
		s.Replicas, s.BacklogSize = s.Replicas[:1], 544*mib
		tc.then(s)
		values := s.poll()
		size, _ := strconv.ParseInt(values[BacklogAt], 10, 64)
		if size != tc.want*mib {
			t.Errorf("%s: got %d MiB, want %d", name, size/mib, tc.want)
		}
		limit, _ := strconv.ParseInt(values[MaxMemoryAt], 10, 64)
		if rises := size > 0 && s.MaxMemory > 0; rises != (limit > 0) || rises && limit-size <= (2048-64)*mib {
			t.Errorf("%s: maxmemory is %d MiB with a backlog of %d", name, limit/mib, size/mib)
		}
	}
}

func TestColdStart(t *testing.T) {
	s := newServer()
	online, waiting := s.Replicas, []redis.Replica{{State: "wait_bgsave"}, {State: "wait_bgsave"}}
	for i, step := range []struct {
		then func()
		want Values
	}{
		{func() { s.Replicas, s.Loading, s.Uptime = nil, true, time.Second }, Values{"", "no", ""}},
		{func() { s.Uptime = 20 * time.Second }, Values{"", "no", "12"}},
		{func() { s.Loading, s.Replicas = false, waiting[:1] }, Values{"", "no", "12"}},
		{func() { s.peers = 1 }, Values{"", "no", ""}},
		{func() { s.peers, s.Replicas = 2, waiting }, Values{"", "no", ""}},
		{func() { s.Replicas = online }, Values{}},
	} {
		if step.then(); s.poll() != step.want {
			t.Errorf("step %d: got %q, want %q", i, s.poll(), step.want)
		}
	}
}

func TestExplicitValuesStay(t *testing.T) {
	if got := Usual(fleet.Directives{"Repl-Backlog-Size": {"64mb"}, Compression: {"yes"}}); got != (Values{"", "", "0"}) {
		t.Errorf("got %q", got)
	}
}
