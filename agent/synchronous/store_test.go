package synchronous

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// The store has moved behind its address, and the connections to its old node stay silent.
func TestALostStoreCostsOneTimeout(t *testing.T) {
	t.Parallel()
	const connections = 3
	var old sync.Map
	var moved atomic.Bool
	var silences atomic.Int32
	var opened, work sync.WaitGroup
	opened.Add(connections)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, isOld := old.Load(r.RemoteAddr); isOld {
			silences.Add(1)
			<-r.Context().Done()
		} else if !moved.Load() {
			old.Store(r.RemoteAddr, true)
			opened.Done()
			opened.Wait()
		}
		w.WriteHeader(http.StatusNotFound)
	}))
	defer server.Close()
	client, err := consul.New(consul.Options{Address: server.URL})
	errtest.Must(t, err)
	for range connections {
		work.Go(func() { _, _, _ = client.Get(t.Context(), "key") })
	}
	work.Wait()
	moved.Store(true)
	s := store{member: &Member{Consul: client, Key: "key"}, work: &work, replies: make(chan storeReply, 1)}
	for range 2 {
		s.busy = false
		s.request(t.Context(), insync.Record{}, insync.Record{})
		<-s.replies
	}
	if silences.Load() > 1 {
		t.Error("the retry used another connection to the lost node")
	}
}

// n1 proposes version 8 with itself as the master.
func TestProposal(t *testing.T) {
	proposed, rival := record(8, "n1"), record(8, "n2")
	unrelated := func(group string, generation int) insync.Record {
		return insync.Record{Format: proposed.Format, GroupID: group, Generation: generation, Version: 20}
	}
	has := func(rec insync.Record) func(*rig) {
		return func(r *rig) { r.writeConsul(errtest.Value(records.Encode(rec))) }
	}
	type testCase struct {
		setUp func(*rig)
		// want is what Consul has afterwards. The member learns it, unless the request fails.
		want  insync.Record
		fails bool
	}
	eachCase(t, map[string]testCase{
		"Consul has the previous version":   {setUp: has(record(7, "n2")), want: proposed},
		"Consul has lost the record":        {setUp: func(r *rig) { r.consul.LoseAll() }, want: proposed},
		"the record is of an earlier level": {setUp: has(unrelated("group", 1)), want: proposed},
		"the record is of another group":    {setUp: has(unrelated("other", 3)), want: proposed},
		"the record is newer than the goal": {setUp: has(unrelated("group", 3)), want: unrelated("group", 3), fails: true},
		"the record is unreadable":          {setUp: func(r *rig) { r.writeConsul([]byte("{")) }, fails: true},
		"another agent was first":           {setUp: has(rival), want: rival},
		"another agent writes between the read and the write": {want: rival, setUp: func(r *rig) {
			r.before = func(effect.Label) error { has(rival)(r); return nil }
		}},
	}, func(r *rig, tc testCase) {
		tc.setUp(r)
		s := store{member: r.member, work: new(sync.WaitGroup), replies: make(chan storeReply, 1)}
		s.request(r.Context(), insync.Initial(&r.in.Goal), proposed)
		r.await(func() { s.receive(<-s.replies) })
		r.expect("the record in Consul", r.inConsul(), tc.want)
		if r.expect("failing", s.last.Failing, tc.fails); !tc.fails {
			r.expect("the record that the member learns", s.last.Record, tc.want)
		}
	})
}

// A restarted server needs Consul at every poll, because its disk may have an old version.
func TestRequestsToAFailingConsulAreSpaced(t *testing.T) {
	type testCase struct {
		faults   devconsultest.Faults
		requests int
	}
	eachCase(t, map[string]testCase{
		"Consul has no leader":   {devconsultest.Faults{Error: http.StatusInternalServerError}, 11},
		"Consul does not answer": {devconsultest.Faults{Freeze: true}, 2},
	}, func(r *rig, tc testCase) {
		r.beginWith(r.n2)
		r.n1.restart()
		r.consul.SetFaults(tc.faults)
		r.run(2 * time.Second)
		r.expect("requests", r.requests, tc.requests)
		r.expectLines("the reason", []string{r.report().Waiting}, "must first read the in-sync set from Consul")
		r.expectLines("commands", r.n1.commands)
		r.expectLog(retrying)

		r.consul.SetFaults(devconsultest.Faults{})
		r.run(retryInterval + moment)
		r.expectLines("commands once Consul is back", r.n1.commands, "REPLICAOF n2 6379")
		r.expect("the reason then", r.report().Waiting, "")
	})
}
