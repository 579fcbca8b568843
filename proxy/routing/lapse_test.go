package routing

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

// unreported returns the facts at ms of a group whose sentinels last saw master n1 at received. The proxy last did at 0.
func unreported(ms, received int) Facts {
	f := healthy(1, ms).with(server(1, func(s *Server) { s.AllLapseAt = at(0) }))
	for i := range f.Sentinels {
		f.Sentinels[i].DownAfter, f.Sentinels[i].Silence = 5*time.Second, at(ms).Sub(at(received))
	}
	return f
}

func downAfter(d time.Duration) func(*Facts) {
	return func(f *Facts) {
		for i := range f.Sentinels {
			f.Sentinels[i].DownAfter = d
		}
	}
}

// proxy polls a group whose master n1 stops answering the sentinels at 0.
type proxy struct {
	t      *testing.T
	memory Memory
	last   Decision
}

// pollUntil polls four times a second, up to ms.
func (p *proxy) pollUntil(ms int) {
	for now := -1000; now <= ms; now += 250 {
		p.poll(unreported(now, min(now, 0)))
	}
}

func (p *proxy) poll(f Facts) { p.memory, p.last = Next(p.memory, f) }

// expect polls, and checks the decision.
func (p *proxy) expect(f Facts, want string) {
	p.t.Helper()
	p.poll(f)
	if got := summary(p.memory, p.last); got != want {
		p.t.Errorf("at %s: got %q, want %q", f.Now.Sub(at(0)), got, want)
	}
}

// fork returns a copy, so that a story can try another ending.
func (p proxy) fork() *proxy { return &p }

func TestLapse(t *testing.T) {
	const (
		fence   = "n2:6379 is the new master, but another proxy may still write to n1:6379; soon"
		doubted = "the master n1:6379 is not responding to the sentinels; soon"
		again   = "waiting for the sentinels to confirm the master n1:6379 again; soon"
	)
	replaced := func(ms int) Facts { return healthy(2, ms).with(silent(1), downAfter(5*time.Second)) }
	receives := func(n int) func(*Facts) { return sentinel(n, func(s *Sentinel) { s.Silence = 0 }) }
	allLapseAt := func(t time.Time) func(*Facts) { return server(1, func(s *Server) { s.AllLapseAt = t }) }
	for name, story := range map[string]func(*proxy){
		"the lease is renewed until a majority doubts the master": func(p *proxy) {
			p.pollUntil(1750)
			p.expect(unreported(2000, 0), "n1 until 3000, lineage 1")
			p.fork().expect(unreported(2001, 0), doubted)
			p.expect(unreported(2250, 0).with(receives(1), receives(2)), "n1 until 3250, lineage 1")
		},
		"doubt begins 3 s before down-after, but not before two pings are missed": func(p *proxy) {
			p.pollUntil(1750)
			p.expect(unreported(2000, 0).with(downAfter(3*time.Second)), "n1 until 3000, lineage 1")
			p.expect(unreported(3000, 0).with(downAfter(6*time.Second)), "n1 until 4000, lineage 1")
			p.expect(unreported(3001, 0).with(downAfter(6*time.Second)), doubted)
		},
		"a master that is not replaced becomes usable again": func(p *proxy) {
			p.pollUntil(9750)
			p.expect(unreported(10000, 0), doubted)
			p.expect(unreported(10001, 0), again)
			p.expect(unreported(10251, 0), "n1 until 11251, lineage 1")
		},
		"a master that returns after the leases may have lapsed needs two majorities": func(p *proxy) {
			p.pollUntil(4000)
			p.fork().expect(unreported(4249, 4249), "n1 until 5249, lineage 1")
			p.expect(unreported(4250, 4250), again)
			p.expect(unreported(4499, 4250), again)
			p.expect(unreported(4500, 4250), "n1 until 5500, lineage 1")
		},
		"so does a new master, if the proxy has not polled for that long": func(p *proxy) {
			p.pollUntil(0)
			p.fork().expect(healthy(2, 2249).with(downAfter(5*time.Second)), "n2 until 3249, lineage 2")
			p.expect(healthy(2, 2250).with(downAfter(5*time.Second)),
				"waiting for the sentinels to confirm the master n2:6379 again; soon")
		},
		"the fence is skipped once the doubt has outlasted every lease": func(p *proxy) {
			p.pollUntil(4250)
			p.poll(unreported(4499, 0))
			p.fork().expect(replaced(4550), fence)
			p.poll(unreported(4500, 0))
			p.expect(replaced(4550), "n2 until 5550, lineage 2")
		},
		"the fence applies if another proxy had time for two majorities": func(p *proxy) {
			p.pollUntil(5000)
			p.fork().expect(replaced(5249), "n2 until 6249, lineage 2")
			p.expect(replaced(5250), fence)
		},
		"the sentinels may switch one by one": func(p *proxy) {
			p.pollUntil(5000)
			p.poll(unreported(5050, 0).with(receives(1), sentinel(2, func(s *Sentinel) { s.Master = addr(2) })))
			p.expect(replaced(5100), "n2 until 6100, lineage 2")
		},
		"the doubt of a minority is not enough": func(p *proxy) {
			p.pollUntil(5000)
			p.poll(unreported(5200, 0).with(receives(1), mute(2)))
			p.expect(replaced(5300), fence)
		},
		"every proxy must have been known to let its lease lapse just before the silence": func(p *proxy) {
			p.pollUntil(5000)
			p.poll(unreported(5200, 0).with(allLapseAt(time.Time{}))) // a proxy whose lease does not lapse is registered
			p.fork().expect(replaced(5300), fence)
			p.poll(unreported(5200, 0).with(allLapseAt(at(-2251))))
			p.fork().expect(replaced(5300), fence)
			p.poll(unreported(5200, 0).with(allLapseAt(at(-2250))))
			p.expect(replaced(5300), "n2 until 6300, lineage 2")
		},
	} {
		t.Run(name, func(t *testing.T) { story(&proxy{t: t}) })
	}
}

// TestLapsedLeasesAreNotRenewed lets the old master return to each sentinel around the time of the failover, while a
// second proxy, which can always reach it, polls at random.
func TestLapsedLeasesAreNotRenewed(t *testing.T) {
	early := 0
	rapid.Check(t, func(t *rapid.T) {
		failover := rapid.IntRange(4000, 6000).Draw(t, "failover")
		switches := rapid.SliceOfN(rapid.IntRange(failover, failover+60), 3, 3).Draw(t, "switches")
		returns := rapid.SliceOfN(rapid.IntRange(failover-100, failover+60), 3, 3).Draw(t, "returns")
		blindFrom := rapid.IntRange(0, 8000).Draw(t, "blind from")
		periods := [2]int{rapid.IntRange(20, 200).Draw(t, "period"), rapid.IntRange(10, 40).Draw(t, "other period")}
		memory, lastOld, firstNew := [2]Memory{}, at(0), at(1e6)
		for now := -1000; now < failover+2000; now++ {
			for p := range memory {
				if now%periods[p] != 0 || p == 1 && now > blindFrom && now < failover-100 {
					continue
				}
				f := unreported(now, min(now, 0)).with(master(2))
				for i := range f.Sentinels {
					if now >= min(returns[i], switches[i]) {
						f.Sentinels[i].Silence = 0
					}
					if now >= switches[i] {
						f.Sentinels[i].Master = addr(2)
					}
				}
				var d Decision
				switch memory[p], d = Next(memory[p], f); {
				case memory[p].Master == addr(1) && d.Until.After(lastOld):
					lastOld = d.Until
				case d.Master == addr(2) && f.Now.Before(firstNew):
					firstNew = f.Now
				}
			}
		}
		if firstNew.Sub(lastOld) < Fence-Lease {
			t.Fatalf("the old master is open until %s, the new one from %s", lastOld, firstNew)
		}
		if firstNew.Before(at(failover).Add(Lease)) {
			early++
		}
	})
	if early == 0 {
		t.Error("the new master was never opened early")
	}
}
