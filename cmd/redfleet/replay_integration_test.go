//go:build integration || long

package main

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/admin/inspect"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
	"github.com/redfleet/redfleet/internal/ha/replay"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// TestReplayThroughAProxy checks that a failover's event ID selects its replay, which includes the
// client's delay.
func TestReplayThroughAProxy(t *testing.T) {
	t.Parallel()
	l := newLabSite(t)
	l.up("--proxy")
	l.command("replay", "main").want(t, exitOther, "", "the history has no failover of group main")
	l.command("replay", "main", "--list", "-o", "json").want(t, exitGood, `"failovers": []`, "")
	l.command("replay", "mian").want(t, exitUsage, "", `"main"`)

	c := goredis.NewClient(&goredis.Options{Addr: l.net + ".12:7379", Password: l.password(), ReadTimeout: time.Minute})
	defer c.Close()
	ctx, stop := context.WithCancel(t.Context())
	var waits []int64 // in milliseconds
	var writing sync.WaitGroup
	defer writing.Wait()
	defer stop()
	writing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			began := time.Now()
			c.Incr(ctx, "n")
			waits = append(waits, time.Since(began).Milliseconds())
		}
	})
	// A proxy starts routing when its first client logs in. Until then it sees no change of master.
	l.eventually(func(out outcome) bool {
		routes := func(p fleet.ProxyStatus) bool { return p.Name == "n2" && len(p.Masters) > 0 }
		return slices.ContainsFunc(decoded[fleetstatus.Status](t, out.stdout).Groups[0].Proxies, routes)
	}, "status", "-o", "json")
	l.command("failover", "main", "--yes").want(t, exitGood, "", "")
	var r replay.Replay
	waittest.NoError(t, waittest.Limit, func() error {
		var doc inspect.EventList
		_ = json.Unmarshal([]byte(l.command("events", "main", "-o", "json").stdout), &doc)
		i := slices.IndexFunc(doc.Events, func(e inspect.Event) bool { return e.Kind == fleet.EventFailover })
		if i < 0 {
			return errors.New("no event of a failover")
		}
		result := l.command("replay", "main", "--event", doc.Events[i].ID, "-o", "json")
		if json.Unmarshal([]byte(result.stdout), &r) == nil && len(r.Clients.Proxies) > 0 {
			return nil
		}
		return errors.New(result.stdout + result.stderr)
	})
	stop()
	writing.Wait()
	if p := r.Clients.Proxies; len(p) != 1 || p[0].Name != "n2" || p[0].Waited == 0 || p[0].Errors != 0 ||
		!slices.ContainsFunc(waits, func(ms int64) bool { return ms/2 <= p[0].LongestMS && p[0].LongestMS <= ms+1 }) {
		t.Errorf("a client of proxy n2 waited for up to %d ms; the replay reports %+v", slices.Max(waits), p)
	}
	l.command("replay", "main", "--at", "1h").want(t, exitGood, "the master moved from "+r.From+" to "+r.To, "")
	l.command("replay", "main", "-o", "svg").want(t, exitGood, "</svg>", "")
	l.command("replay", "main", "--list").want(t, exitGood, r.Event, "")
	l.command("replay", "main", "--event", "01X").want(t, exitOther, "", "see: redfleet replay main --list")
	l.command("replay", "main", "--list", "--at", "1h").want(t, exitUsage, "", "use only one of")
}
