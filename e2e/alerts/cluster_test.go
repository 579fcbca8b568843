//go:build long

package alerts

import (
	"syscall"
	"testing"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/health"
)

func (s *site) shards(t *testing.T, g *group) []health.Shard {
	t.Helper()
	w, err := s.World(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return assess.Cluster(w, g.name).Shards
}

// shardHangs stops both copies. The verb can only offer to give their keys up, so they are brought back.
func shardHangs(t *testing.T, s *site, g *group) ([]string, remedy) {
	servers := s.shards(t, g)[0].Servers
	all := func(signal syscall.Signal) {
		for _, i := range servers {
			s.signal(t, instance{number(i.Node), fleet.NewInstanceID(fleet.KindRedis, g.name, i.Addr.Port)}, signal)
		}
	}
	all(syscall.SIGSTOP)
	return nil, s.byHand(t, "--give-up 1", "bring the shard back", func(alert) { all(syscall.SIGCONT) })
}

// slotLeftOpen is half a move by hand, with one key on both sides: the coordinator does not choose between them.
func slotLeftOpen(t *testing.T, s *site, g *group) ([]string, remedy) {
	const key, slot = "b", 3300 // in the first third
	shards := s.shards(t, g)
	from, to := shards[0].Master, shards[1].Master
	source, target := s.connect(t, g, number(from.Node), from.Addr.Port), s.connect(t, g, number(to.Node), to.Addr.Port)
	source("SET", key, "one")
	target("CLUSTER", "SETSLOT", slot, "IMPORTING", from.ID)
	target("ASKING")
	target("SET", key, "another")
	return nil, func(a alert) string {
		s.byHand(t, "--keep 1", "", func(alert) {})(a)
		return s.paste(t, "do", " --keep 1 --yes")(a)
	}
}
