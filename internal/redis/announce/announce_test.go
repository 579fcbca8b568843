package announce

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/switchover"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// dialer records and refuses connection attempts.
type dialer struct{ asked atomic.Bool }

func (d *dialer) DialContext(context.Context, string, string) (net.Conn, error) {
	d.asked.Store(true)
	return nil, errors.New("refused")
}

// TestNoVoteOfTheSilent checks that an unresponsive sentinel is not queried for its vote, which
// would cost another timeout.
func TestNoVoteOfTheSilent(t *testing.T) {
	t.Parallel()
	at := fleet.Member{Node: "n1", Addr: fleet.Addr{Host: "192.0.2.1", Port: 26379}}
	for silence, want := range map[string]bool{"": true, "timeout": false} {
		d := &dialer{}
		g := Open(redis.Network{Dialer: d}, switchover.Target{Sentinels: []fleet.Member{at}, MasterName: "main"}, secret.Password{})
		g.Decide(t.Context(), switchover.Asked{Of: at}, nil, []switchover.Sentinel{{Node: at.Node, Addr: at.Addr, Error: silence}})
		g.Close()
		if d.asked.Load() != want {
			t.Errorf("its error is %q, and it was asked: %v", silence, !want)
		}
	}
}
