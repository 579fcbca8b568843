package routing

import (
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// nearestOf polls a master m and its replicas a and b at the given offsets, and returns the names of the nearest.
func nearestOf(lags *map[fleet.Addr]Lag, local, drained string, at time.Duration, offsets [3]int64) string {
	f := Facts{Now: time.Unix(1000, 0).Add(at)}
	p := Places{Local: map[fleet.Addr]bool{}, Drained: map[fleet.Addr]bool{}}
	var sh Shard
	for i, name := range []string{"m", "a", "b"} {
		s := Server{PollResult: PollResult{Addr: fleet.Addr{Host: name, Port: 1}, SentAt: f.Now}, ReplID: "id", Offset: offsets[i]}
		switch {
		case s.Offset < 0: // it is down
		case name == "m":
			s.Role, sh.Master = fleet.RoleMaster, s.Addr
		default:
			s.Role, sh.Replicas = fleet.RoleReplica, append(sh.Replicas, s.Addr)
		}
		f.Servers = append(f.Servers, s)
		p.Local[s.Addr], p.Drained[s.Addr] = strings.Contains(local, name), strings.Contains(drained, name)
	}
	next, nearest := Nearest(*lags, f, p, []Shard{sh})
	*lags = next
	names := ""
	for _, addr := range nearest[0] {
		names += addr.Host
	}
	return names
}

func TestNearest(t *testing.T) {
	for name, c := range map[string]struct {
		local, drained string
		offsets        [3]int64
		want           string
	}{
		"local replica":              {local: "ma", want: "a"},
		"two local replicas":         {local: "ab", want: "ab"},
		"local master":               {local: "m", want: "m"},
		"local replica is down":      {local: "ma", offsets: [3]int64{0, -1, 0}, want: "m"},
		"nothing local is up":        {local: "a", offsets: [3]int64{0, -1, 0}, want: "b"},
		"only a remote master":       {local: "a", offsets: [3]int64{0, -1, -1}, want: "m"},
		"no master":                  {local: "ma", offsets: [3]int64{-1, 0, 0}, want: "a"},
		"no server":                  {local: "a", offsets: [3]int64{-1, -1, -1}},
		"drained replica":            {local: "a", drained: "a", want: "b"},
		"drained master":             {local: "m", drained: "m", want: "ab"},
		"only a drained one is left": {local: "a", drained: "a", offsets: [3]int64{-1, 0, -1}, want: "a"},
		"far behind from the start":  {local: "a", offsets: [3]int64{1 << 30, 5, 1 << 30}, want: "b"},
	} {
		if got := nearestOf(new(map[fleet.Addr]Lag), c.local, c.drained, 0, c.offsets); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNearestAvoidsALaggingReplica(t *testing.T) {
	var lags map[fleet.Addr]Lag
	for _, step := range []struct {
		seconds, master, local int64
		want, why              string
	}{
		{0, 100, 90, "a", "slightly behind"},
		{20, 200, 190, "a", "a rare poll proves no lag"},
		{22, 300, 190, "a", "behind for 2 s"},
		{24, 400, 190, "b", "behind for 4 s"},
		{25, 500, 300, "b", "it has reached only an old offset"},
		{27, 600, 400, "b", "behind for 2 s again"},
		{28, 700, 690, "b", "it has reached that offset late"},
		{29, 800, 790, "a", "it has kept up for a second"},
	} {
		at := time.Duration(step.seconds) * time.Second
		if got := nearestOf(&lags, "a", "", at, [3]int64{step.master, step.local, step.master}); got != step.want {
			t.Errorf("%s: got %q, want %q", step.why, got, step.want)
		}
	}
}
