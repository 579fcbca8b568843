package synchronous

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
	"github.com/redfleet/redfleet/internal/ha/roles"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/effect"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// deleteNote stands for the command that leaves a server without a note.
const deleteNote = "delete the note"

// rig runs the member of n1 in virtual time, with three scripted servers, a scripted sentinel and an in-memory Consul. It
// begins as a healthy group with version 7 of the record, in which n1 is the master.
type rig struct {
	*testing.T
	// mu is held by the test, except while it waits.
	mu                   sync.Mutex
	n1, n2, n3, sentinel *server
	consul               *devconsultest.Server
	member               *Member
	// in is passed to the member at each call of run. stop is set once it has started.
	in   Input
	stop context.CancelFunc
	// before is called ahead of each of the member's effects, which fails with its error.
	before func(effect.Label) error

	log               *test.Hook
	events            []string
	changes, requests int
	// burst counts the polls at the instant burstAt.
	burst   int
	burstAt time.Time
}

// withRig runs a test with a new rig.
func withRig(t *testing.T, f func(*rig)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.mu.Lock()
		defer r.mu.Unlock()
		f(r)
	})
}

// eachCase runs each case of a table with a new rig.
func eachCase[Case any](t *testing.T, cases map[string]Case, f func(*rig, Case)) {
	t.Parallel()
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) { withRig(t, func(r *rig) { f(r, tc) }) })
	}
}

func newRig(t *testing.T) *rig {
	r := &rig{T: t, consul: devconsultest.New(devconsul.Options{}), before: func(effect.Label) error { return nil }}
	t.Cleanup(r.consul.Close)
	locked := func(f func()) {
		r.mu.Lock()
		defer r.mu.Unlock()
		f()
	}
	counting := http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		locked(func() { r.requests++ })
		r.consul.Handler().ServeHTTP(w, request)
	})
	log, hook := test.NewNullLogger()
	r.log, r.member = hook, &Member{Node: "n1", Dir: t.TempDir(), Key: "in-sync", Log: log, Inspect: inspectHost,
		Consul:  devconsultest.Client(t, consul.Options{Address: "consul", Transport: devconsul.Direct{Handler: counting}}),
		Report:  func(e fleet.Event) { locked(func() { r.events = append(r.events, e.What+": "+e.Why) }) },
		Changed: func() { locked(func() { r.changes++ }) },
		Effects: effect.New(func(_ context.Context, label effect.Label, at effect.Point) (err error) {
			if at == effect.Before {
				locked(func() { err = r.before(label) })
			}
			return err
		})}

	r.sentinel = &server{Server: insync.Server{Addr: fleet.Addr{Host: "n1", Port: 26379}}, flags: "master", failoverTimeout: "60000"}
	r.in = Input{Owner: roles.InSyncSet, Via: redis.Network{Dialer: r}, Password: errtest.Value(secret.NewPassword("the-first-password")),
		Goal: fleet.InstanceGoal{Group: "main", GroupID: "group", Synchronous: 2, Addr: fleet.Addr{Host: "n1", Port: 6379},
			Sentinels: []fleet.Member{{Node: "n1", Addr: r.sentinel.Addr, ID: "s1"},
				{Node: "n2", Addr: fleet.Addr{Host: "n2", Port: 26379}, ID: "s2"}},
			Monitor: &fleet.Monitor{MasterName: "main", FailoverTimeout: fleet.Duration(time.Minute),
				DownAfter: fleet.DefaultDownAfter}}}
	add := func(node string) *server {
		addr := fleet.Addr{Host: fleet.Host(node), Port: 6379}
		r.in.Goal.Servers = append(r.in.Goal.Servers, fleet.Member{Node: node, Addr: addr})
		return &server{Server: insync.Server{Node: node, Addr: addr, RunID: "run-" + node, ReplID: "history", Offset: 100}, threshold: "0"}
	}
	r.n1, r.n2, r.n3 = add("n1"), add("n2"), add("n3")
	r.beginWith(r.n1)
	return r
}

func (r *rig) servers() []*server { return []*server{r.n1, r.n2, r.n3} }

// record returns a version of the record in which master has just taken over.
func record(version uint64, master string) insync.Record {
	return insync.Record{Format: fleet.Format, GroupID: "group", Generation: 2, Version: version, Term: version,
		Master: master, MasterRunID: "run-" + master, Set: map[string]string{"n1": "run-n1", "n2": "run-n2", "n3": "run-n3"}}
}

// beginWith sets up a healthy group with this master.
func (r *rig) beginWith(master *server) {
	r.lead(record(7, master.Node), r.servers()...)
	r.writeFile(record(7, master.Node))
	r.sentinel.names = master.Node
}

// lead stores a record in Consul, and has the given servers take their roles in it. Its master waits for these alone.
func (r *rig) lead(rec insync.Record, servers ...*server) {
	r.writeConsul(errtest.Value(records.Encode(rec)))
	barrier := &insync.Barrier{Term: rec.Term, Version: rec.Version, ReplID: "history", Replicas: map[string]fleet.Addr{}}
	for _, s := range servers {
		s.Note, s.Master, s.Follows, s.LinkUp = insync.Note{RunID: s.RunID, Record: rec}, s.Node == rec.Master, fleet.Addr{}, false
		if s.Master {
			s.Note.Barrier = barrier
		} else {
			s.Follows, s.LinkUp, barrier.Replicas[s.Node] = fleet.Addr{Host: fleet.Host(rec.Master), Port: 6379}, true, s.Addr
		}
	}
}

// failOver lets n2 take over in version 8, with n3 as its only replica.
func (r *rig) failOver() { r.lead(record(8, "n2"), r.n2, r.n3) }

// loseMaster begins with n2 as the master, which then exits.
func (r *rig) loseMaster() {
	r.beginWith(r.n2)
	r.n2.Exited, r.n1.LinkUp, r.n3.LinkUp = true, false, false
}

// spread stands in for the other agents, which store each new version that they see.
func (r *rig) spread(rec insync.Record) {
	for _, s := range r.servers() {
		if rec.Related(s.Note.Record) && rec.Version > s.Note.Record.Version {
			s.Note.Record = rec
		}
	}
}

func (r *rig) fillDisk() {
	r.before = func(label effect.Label) error {
		if label == LabelStore {
			return errors.New("the disk is full")
		}
		return nil
	}
}

func (r *rig) writeFile(rec insync.Record) {
	errtest.Must(r, os.WriteFile(filepath.Join(r.member.Dir, recordFile), errtest.Value(json.Marshal(rec)), 0o600))
}

// direct returns a client whose requests are neither counted nor affected by faults.
func (r *rig) direct() *consul.Client {
	return devconsultest.Client(r, consul.Options{Address: "consul", Transport: r.consul.Transport()})
}

func (r *rig) writeConsul(value []byte) {
	errtest.Value(r.direct().Txn(r.Context(), consul.Set(r.member.Key, value)))
}

// inConsul returns the zero value if the record is missing or invalid.
func (r *rig) inConsul() insync.Record {
	entry, _, err := r.direct().Get(r.Context(), r.member.Key)
	errtest.Must(r, err)
	rec, _ := records.Decode[insync.Record](r.member.Key, entry.Value)
	return rec
}

// run lets the member work for d. The first call starts it.
func (r *rig) run(d time.Duration) {
	r.member.Update(r.in)
	if r.stop == nil {
		var ctx context.Context
		var running sync.WaitGroup
		ctx, r.stop = context.WithCancel(r.Context())
		running.Go(func() { r.member.Run(ctx) })
		r.Cleanup(running.Wait)
	}
	r.await(func() { time.Sleep(d) })
}

// await lets the servers respond until f has returned and everything else is blocked.
func (r *rig) await(f func()) {
	r.mu.Unlock()
	defer r.mu.Lock()
	f()
	synctest.Wait()
}

// countPoll stops a member that never sleeps, because virtual time would stand still and the test would hang.
func (r *rig) countPoll(s *server) {
	if s.polls++; !r.burstAt.Equal(time.Now()) {
		r.burst, r.burstAt = 0, time.Now()
	}
	if r.burst++; r.burst == 200 {
		r.Error("the member polls without a pause")
		r.stop()
	}
}

// report returns the member's report, or the zero value.
func (r *rig) report() fleet.InSyncReport {
	return *cmp.Or(r.member.Status().Report, &fleet.InSyncReport{})
}

func (r *rig) expect(what string, got, want any) {
	r.Helper()
	if !reflect.DeepEqual(got, want) {
		r.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// expectLines checks that there is one line for each of want, and that it contains that text.
func (r *rig) expectLines(what string, got []string, want ...string) {
	r.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		r.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (r *rig) expectLog(want ...string) {
	r.Helper()
	var lines []string
	for _, entry := range r.log.AllEntries() {
		lines = append(lines, entry.Message)
	}
	r.expectLines("the log", lines, want...)
}
