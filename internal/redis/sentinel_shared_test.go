package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestOnePeerIsForgotten checks that ForgetPeer removes only one peer of one master, in memory and
// in sentinel.conf.
//
//suite:engines
func TestOnePeerIsForgotten(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	leaves, stays := fleet.Member{Addr: freeAddr(t), ID: strings.Repeat("a", 40)}, fleet.Member{Addr: freeAddr(t), ID: strings.Repeat("b", 40)}
	lines := []string{"requirepass " + password}
	for _, name := range []string{"one", "two"} {
		lines = append(lines, fmt.Sprintf("sentinel monitor %s %s %d 2", name, host, freeAddr(t).Port),
			fmt.Sprintf("sentinel known-replica %s %s %d", name, host, freeAddr(t).Port))
		for _, peer := range []fleet.Member{leaves, stays} {
			lines = append(lines, fmt.Sprintf("sentinel known-sentinel %s %s %d %s", name, host, peer.Addr.Port, peer.ID))
		}
	}
	p := launch(t, "redis-sentinel", freeAddr(t), lines...)
	c := dialSentinel(t, p.addr)
	before, _ := c.GetMasterAddr(ctx, "one")
	for range 2 {
		errtest.Must(t, c.ForgetPeer(ctx, "one", leaves))
	}
	v, err := c.Observe(ctx, "one", false)
	if r := v.Report; err != nil || len(r.Peers) != 1 || r.Peers[0].ID != stays.ID || len(r.Replicas) != 1 || r.Master != before {
		t.Errorf("of the master that the peer has left it knows %+v, %v", r, err)
	}
	if peers, err := c.Sentinels(ctx, "two"); err != nil || len(peers) != 2 || peers[0].Addr.Port <= 0 || peers[1].Addr.Port <= 0 {
		t.Errorf("of the other master it knows %+v, %v", peers, err)
	}
	if conf, err := os.ReadFile(p.conf()); err != nil || strings.Count(string(conf), leaves.ID) != 1 {
		t.Errorf("its file, %v:\n%s", err, conf)
	}
	errtest.Must(t, c.Remove(ctx, "one"))
	if err := c.Remove(ctx, "one"); !errors.Is(err, redis.ErrNoMaster) {
		t.Errorf("removed twice: %v", err)
	}
}

// TestAnEarIsNoAsker checks that the event subscriber receives events and is not counted as an
// application.
func TestAnEarIsNoAsker(t *testing.T) {
	t.Parallel()
	p := launch(t, "redis-sentinel", freeAddr(t), "requirepass "+password, fmt.Sprintf("sentinel monitor one %s %d 2", host, freeAddr(t).Port))
	c := dialSentinel(t, p.addr)
	if err := patient.SubscribeSentinel(t.Context(), p.addr, "not "+password, []string{"+sdown"}, nil); err == nil || strings.Contains(err.Error(), password) {
		t.Errorf("with a wrong password: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	received, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		ended <- patient.SubscribeSentinel(ctx, p.addr, password, []string{"-monitor"}, func(word, text string) { received <- word + " " + text })
	}()
	waittest.For(t, waittest.Limit, "it listens", func() bool {
		names, _ := c.OtherClients(ctx)
		return slices.Contains(names, "redfleet-events")
	})
	if hosts, err := c.ApplicationHosts(ctx); err != nil || len(hosts) > 0 {
		t.Errorf("applications: %q, %v", hosts, err)
	}
	errtest.Must(t, c.Remove(ctx, "one"))
	select {
	case got := <-received:
		if !strings.HasPrefix(got, "-monitor master one ") {
			t.Errorf("it received %q", got)
		}
	case <-time.After(waittest.Limit):
		t.Error("it received nothing")
	}
	stop()
	<-ended
}

// TestApplicationHosts checks that the list has applications but not redfleet's own polls.
//
//suite:engines
func TestApplicationHosts(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	p := launch(t, "redis-sentinel", freeAddr(t), "requirepass "+password, fmt.Sprintf("sentinel monitor one %s %d 2", host, freeAddr(t).Port))
	if _, err := dialSentinel(t, p.addr).Observe(ctx, "one", false); err != nil {
		t.Fatal(err)
	}
	if _, _, err := dialSentinel(t, p.addr).MasterAndEntry(ctx, "one"); err != nil { // as a proxy does
		t.Fatal(err)
	}
	c := dialSentinel(t, p.addr)
	if hosts, err := c.ApplicationHosts(ctx); err != nil || len(hosts) > 0 {
		t.Errorf("without an application: %q, %v", hosts, err)
	}
	app := goredis.NewSentinelClient(&goredis.Options{Addr: p.addr.String(), Password: password})
	defer func() { _ = app.Close() }()
	errtest.Must(t, app.Process(ctx, goredis.NewCmd(ctx, "CLIENT", "SETNAME", "checkout"))) // it has not queried a master yet
	if hosts, err := c.ApplicationHosts(ctx); err != nil || !slices.Equal(hosts, []string{"127.0.0.1"}) {
		t.Errorf("with one: %q, %v", hosts, err)
	}
}
