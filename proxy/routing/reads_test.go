package routing

import (
	"slices"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// phase is a part of a story. Its edits apply to one poll a second, and get the time since the phase began.
type phase struct {
	seconds int
	edits   func(since time.Duration) []func(*Facts)
}

func during(seconds int, edits ...func(*Facts)) phase {
	return phase{seconds, func(time.Duration) []func(*Facts) { return edits }}
}

// cutOff is a phase in which replica n2 hears nothing from the master n1, which keeps writing. As in Redis, the link
// stays up for a minute.
func cutOff(seconds int, edits ...func(*Facts)) phase {
	return phase{seconds, func(since time.Duration) []func(*Facts) {
		link := server(2, func(s *Server) {
			if s.LinkIdle = since; since > time.Minute {
				s.LinkUp, s.LinkIdle, s.LinkDownFor = false, 0, since-time.Minute
			}
		})
		return append([]func(*Facts){link, server(1, func(s *Server) { s.Offset = 200 })}, edits...)
	}}
}

func unlinked(n int, d time.Duration) func(*Facts) {
	return server(n, func(s *Server) { s.LinkUp, s.LinkDownFor = false, d })
}

// masterSilentFor sets what all sentinels report about the master.
func masterSilentFor(d time.Duration) func(*Facts) {
	return func(f *Facts) {
		for i := range f.Sentinels {
			f.Sentinels[i].Silence, f.Sentinels[i].DownAfter = d, 5*time.Second
		}
	}
}

// onlyN2 makes the other nodes unreachable.
func onlyN2(f *Facts) { *f = f.with(silent(1), silent(3), mute(1), mute(3)) }

func noMaster(f *Facts) {
	*f = f.with(dead(1), masterSilentFor(time.Minute), unlinked(2, time.Minute), unlinked(3, time.Minute))
}

func play(phases []phase, poll func(Facts)) {
	ms := 0
	for _, p := range phases {
		for second := 1; second <= p.seconds; second++ {
			ms += 1000
			poll(healthy(1, ms).with(server(2, inSync), server(3, inSync)).with(p.edits(time.Duration(second) * time.Second)...))
		}
	}
}

func inSync(s *Server) { s.ReplID = "of-n1" }

func addrs(numbers []int) (list []fleet.Addr) {
	for _, n := range numbers {
		list = append(list, addr(n))
	}
	return list
}

func TestReadsFromSilentReplicas(t *testing.T) {
	calm := during(1)
	for name, c := range map[string]struct {
		story []phase
		want  []int
	}{
		"cut off with the proxy for 29 s":    {[]phase{calm, cutOff(29, onlyN2)}, []int{2}},
		"for 30 s":                           {[]phase{calm, cutOff(30, onlyN2)}, nil},
		"its link has just timed out":        {[]phase{calm, cutOff(61, onlyN2)}, nil},
		"the partition has healed":           {[]phase{calm, cutOff(61, onlyN2), calm}, []int{2, 3}},
		"only its link is cut":               {[]phase{calm, cutOff(30)}, []int{3}},
		"only the proxy is cut off":          {[]phase{calm, during(90, onlyN2)}, []int{2}},
		"the master sends nothing":           {[]phase{calm, during(1, server(2, func(s *Server) { s.LinkIdle = time.Hour }))}, []int{2, 3}},
		"at a standby site":                  {[]phase{calm, cutOff(90, onlyN2, server(2, func(s *Server) { s.Standby = true }))}, []int{2}},
		"in a replication group":             {[]phase{calm, cutOff(90, onlyN2, alone)}, []int{2}},
		"the settings allow it":              {[]phase{calm, cutOff(90, onlyN2, func(f *Facts) { f.ServeStale = true })}, []int{2}},
		"there is no master":                 {[]phase{calm, during(90, noMaster)}, []int{2, 3}},
		"a new proxy finds no master":        {[]phase{during(1, noMaster)}, []int{2, 3}},
		"the limit starts after that":        {[]phase{calm, during(90, noMaster), during(29, noMaster, onlyN2)}, []int{2}},
		"only a minority misses the master":  {[]phase{calm, during(30, noMaster, onlyN2)}, nil},
		"a failover readmits no old replica": {[]phase{calm, cutOff(90), during(5, noMaster)}, []int{3}},
		"the master loads for long": {[]phase{calm,
			during(90, server(1, func(s *Server) { s.Loading, s.ReplID = true, "other" }), unlinked(2, 0), unlinked(3, 0))}, []int{2, 3}},
		"a firewall rejects, and the sentinels hear the master": {
			[]phase{calm, cutOff(30, dead(1), masterSilentFor(time.Second))}, []int{3}},
		"it is cut off together with the master": {
			[]phase{calm, during(31, silent(3), mute(1), mute(3))}, nil},
		"the sentinels are cut off from all servers": {[]phase{calm, during(90, mute(1), mute(2), mute(3))}, []int{2, 3}},
		"a new proxy, 10 s after a crash of two nodes": {
			[]phase{during(1, onlyN2, unlinked(2, 10*time.Second), masterSilentFor(10*time.Second))}, []int{2}},
		"a new proxy, 10 s after the link has timed out": {
			[]phase{during(1, onlyN2, unlinked(2, 10*time.Second), masterSilentFor(70*time.Second))}, nil},
		"it refuses reads": {[]phase{calm, during(1, noMaster, server(2, func(s *Server) { s.RefusesReads = true }))}, []int{3}},
	} {
		var m Memory
		var d Decision
		play(c.story, func(f Facts) { m, d = Next(m, f) })
		if !slices.Equal(d.Replicas, addrs(c.want)) {
			t.Errorf("%s: reads go to %v, want %v", name, d.Replicas, addrs(c.want))
		}
	}
}

func TestClusterReadsFromSilentReplicas(t *testing.T) {
	// With n4 and n5, the proxy reaches two of three masters.
	others := func(f *Facts) {
		for _, n := range []int{4, 5} {
			f.Servers = append(f.Servers, Server{PollResult: PollResult{Addr: addr(n), SentAt: f.Now}, Role: fleet.RoleMaster})
		}
	}
	for name, c := range map[string]struct {
		story  phase
		failed bool
		want   []int
	}{
		"cut off with the proxy for 29 s":       {cutOff(29, onlyN2), false, []int{2}},
		"for 30 s":                              {cutOff(30, onlyN2), false, nil},
		"only its link is cut":                  {cutOff(30, others), false, []int{3}},
		"the master has failed":                 {during(90, noMaster, others), true, []int{2, 3}},
		"it had failed before the node was cut": {during(30, noMaster, onlyN2), true, nil},
	} {
		var m Memory
		var out Map
		view := viewOf(0, func(v *View) {
			v.Nodes[0].Failed, v.Nodes[0].Slots[0].Last, v.Nodes[4].Slots = c.failed, 16382, fleet.Slots{{First: 16383, Last: 16383}}
		})
		play([]phase{during(1), c.story}, func(f Facts) { m, out = Cluster(m, f, []View{view}) })
		if got := out.Shards[1].Replicas; !slices.Equal(got, addrs(c.want)) {
			t.Errorf("%s: reads go to %v, want %v", name, got, addrs(c.want))
		}
	}
}
