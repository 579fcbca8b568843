package observe

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/redistest"
)

// stallingDialer makes connections that never get a reply, while stalls is positive. Each takes one.
type stallingDialer struct {
	stalls atomic.Int64
	silent net.Listener
}

func (d *stallingDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	if d.stalls.Add(-1) >= 0 {
		addr = d.silent.Addr().String()
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

func TestProbeToleratesOneTimeout(t *testing.T) {
	t.Parallel()
	const password = "the-password-of-the-peer"
	_, addr := redistest.Serve(t, t.TempDir(), password)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	passed, failed := []fleet.PeerProbe{{Addr: addr}}, []fleet.PeerProbe{{Addr: addr, Error: "refused"}}
	for name, tc := range map[string]struct {
		before       []fleet.PeerProbe
		stalls, want int64
	}{
		"a peer that passed is asked again":   {passed, 1, 2},
		"but only once":                       {passed, 5, 2},
		"one that had failed is asked once":   {failed, 5, 1},
		"and so is one that was never probed": {nil, 5, 1},
	} {
		dialer, p := &stallingDialer{silent: silent}, probes{cancel: func() {}}
		dialer.stalls.Store(tc.stalls)
		goal := fleet.InstanceGoal{Servers: []fleet.Member{{Addr: addr}}}
		p.round(t.Context(), redis.Network{Dialer: dialer, Timeout: time.Minute}, goal, password, tc.before)
		if attempts := tc.stalls - dialer.stalls.Load(); attempts != tc.want {
			t.Errorf("%s: %d attempts, want %d", name, attempts, tc.want)
		}
		if got := p.results[0]; tc.stalls >= tc.want && got.Code != fleet.CodeUnreachable {
			t.Errorf("%s: a peer that never replied has the result %+v", name, got)
		}
	}
}
