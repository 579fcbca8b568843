//go:build long

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/e2e/loopback/page/pagetest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestPageLong benchmarks the web UI on a simulated fleet. It is a test so that it can use the UI
// tests' browser driver. `make bench-page` runs it with 200 agents.
func TestPageLong(t *testing.T) {
	agents, err := strconv.Atoi(cmp.Or(os.Getenv("REDFLEET_PAGE_AGENTS"), "9"))
	if err != nil || agents < 3*perGroup {
		t.Fatalf("REDFLEET_PAGE_AGENTS is to be a number from %d on", 3*perGroup)
	}
	b := pageBench{t: t, fleetBench: fleetBench{window: min(30*time.Second, time.Duration(agents)*100*time.Millisecond), limit: 10 * time.Minute}}
	b.must(withMachine(t.Context(), buildAtRoot(t), func(m *machine) error {
		m.net = fmt.Sprintf("127.170.%d", os.Getpid()%250)
		b.f, err = m.newModelFleet(agents, false)
		b.must(err)
		defer func() { b.must(b.f.close()) }()
		defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
		ctx, end := context.WithCancel(t.Context())
		daemons, ctx := errgroup.WithContext(ctx)
		defer func() { end(); b.must(daemons.Wait()) }()
		// Chromium uses both cores for seconds after its first tab opens, which would delay the page and the models.
		p := pagetest.Open(t, "about:blank")
		b.f.startAgents(ctx, daemons)
		b.bringUp(ctx)
		b.loadPage(ctx, p)
		return nil
	}))
}

type pageBench struct {
	fleetBench
	t *testing.T
	f *modelFleet
}

func (b pageBench) must(errs ...error) {
	b.t.Helper()
	errtest.Must(b.t, cmp.Or(errs...))
}

func (b pageBench) bringUp(ctx context.Context) {
	spec := modelSpec(len(b.f.nodes))
	b.must(b.await(ctx, "all agents have reported", func() error { return b.f.ready(ctx) }))
	b.must(b.f.migrate(ctx))
	b.must(b.f.apply(ctx, spec))
	b.must(b.await(ctx, "all groups are serving", func() error { _, err := b.f.serving(ctx, len(spec.Groups)); return err }))
	b.must(b.await(ctx, "all positions are recorded", func() error { return b.f.tracked(len(spec.Groups)) }))
	b.must(ctxtime.Sleep(ctx, min(settle, b.window)))
	b.must(b.await(ctx, "all checks pass", func() error { return b.f.verified(ctx) }))
}

func (b pageBench) loadPage(ctx context.Context, p *pagetest.Page) {
	b.measureIdle(ctx, "closed")
	address := "http://" + b.f.page() + "/"
	first, again := p.TimeVisit(address, "[data-group]"), p.TimeVisit(address, "[data-group]")
	if nodes := pagetest.Eval[string](p, `document.querySelector('[data-sum="Nodes"] .figure').innerText.replace(',', '')`); nodes != strconv.Itoa(len(b.f.nodes)) {
		b.t.Errorf("the page shows %s nodes", nodes)
	}
	b.measureIdle(ctx, "open")
	var delays []time.Duration
	for group := range 3 {
		delays = append(delays, b.killMaster(ctx, p, group))
	}
	slices.Sort(delays)
	b.t.Logf("page nodes=%d first_picture_ms=%.0f reload_ms=%.0f change_median_ms=%d change_most_ms=%d",
		len(b.f.nodes), first, again, delays[1].Milliseconds(), delays[2].Milliseconds())
}

// measureIdle logs the idle coordinator's resource usage.
func (b pageBench) measureIdle(ctx context.Context, page string) {
	s, err := b.f.measureUsage(func() error { return ctxtime.Sleep(ctx, b.window) })
	b.must(err)
	now, err := usageOf(b.f.coordinator.cmd.Process.Pid)
	b.must(err)
	b.t.Logf("page nodes=%d page=%s coordinator_rss_mb=%.1f coordinator_cpu_pct=%.2f",
		len(b.f.nodes), page, mb(now.rss), 100*s.coordinator.cpu.Seconds()/s.took.Seconds())
}

// killMaster kills a master and returns the time from its successor's report until the web UI shows
// it.
func (b pageBench) killMaster(ctx context.Context, p *pagetest.Page, group int) time.Duration {
	p.Go(fmt.Sprintf("#/group/g%d", group+1))
	p.Await(pagetest.Has(`.pill[data-state="serving"]`))
	old := pagetest.Eval[string](p, "document.querySelector('[data-master]').dataset.master")
	shown := p.Expect(pagetest.HasText(fmt.Sprintf("[data-node]:not([data-node=%q]) .tag", old), "master"))
	var others []string
	for _, n := range b.f.nodes[group*perGroup : (group+1)*perGroup] {
		if n.config.Node == old {
			n.model.Server().Signal(syscall.SIGKILL)
		} else {
			others = append(others, n.config.Node)
		}
	}
	var reported time.Time
	bounded, cancel := context.WithTimeout(ctx, b.limit)
	defer cancel()
	b.must(poll(bounded, 20*time.Millisecond, "another node reports a master", func() error {
		reported = time.Now()
		for _, node := range others {
			e, _, err := b.f.client.Get(ctx, b.f.keys.Report(node))
			b.must(err)
			report, err := records.Decode[fleet.Report](e.Key, e.Value)
			b.must(err)
			if slices.ContainsFunc(report.Instances, func(i fleet.InstanceReport) bool { return i.Redis != nil && i.Redis.Role == fleet.RoleMaster }) {
				return nil
			}
		}
		return errors.New("none does")
	}))
	return max(0, shown().Sub(reported))
}
