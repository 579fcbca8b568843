package insync

import (
	"reflect"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Action is what an agent does next.
type Action int

// The actions.
const (
	// Wait does nothing.
	Wait Action = iota
	// Fetch reads the record from Consul.
	Fetch
	// Propose writes Step.Record to Consul by compare-and-swap, unless Consul has that version or a later one. The request
	// may take effect at any later time.
	Propose
	// Store writes Step.Record and Step.Age to the node's disk.
	Store
	// Follow makes the server a replica of Step.Master, or detaches it if that is zero.
	Follow
	// Promote makes the server a master, unless it has restarted since Facts.Self.
	Promote
	// Publish replaces the server's note with Step.Note.
	Publish
)

// Step is the result of State.Next.
type Step struct {
	Do     Action
	Record Record
	Age    Age
	Master fleet.Addr
	Note   Note
	// Leads is set if the server is the master, and a majority knows of no other.
	Leads bool
	// Waiting is why the group cannot confirm writes, as far as this agent knows.
	Waiting string
	// Slow lists the replicas that the master leaves out of the set because they delay replies.
	Slow []string
}

// State is what an agent remembers between decisions. The zero value is ready to use, and losing it is safe.
type State struct {
	// runID is the server's process, first seen at startedAt.
	runID     string
	startedAt time.Time
	// attached is set once that process has been a master, or linked to one.
	attached bool
	progress progress
	election election
	busy     busyMasters
	// outdated has the run IDs of the servers that were seen with the age Outdated.
	outdated map[string]bool
}

const (
	// refetchInterval is how often Consul is read while the group is waiting. repairInterval is how often a master checks
	// that Consul still has the record.
	refetchInterval, repairInterval = time.Second, time.Minute

	noConsul = "Consul is unreachable"
)

// Next returns the next step for the agent of f.Self.
func (s *State) Next(f Facts) Step {
	if s.runID != f.Self.RunID {
		*s = State{runID: f.Self.RunID, startedAt: f.Now, busy: s.busy}
	}
	s.busy.update(f)
	s.attached = s.attached || f.Self.Master || f.Self.LinkUp
	s.rememberOutdated(f)
	lostRecord, latest := s.awaitsRecord(f), f.newestRecord()
	if age := f.nextAge(latest); (!latest.Equal(f.Stored) || age != f.Local.Age) && lostRecord == "" {
		return Step{Do: Store, Record: latest, Age: age}
	}
	if !f.Self.Note.Record.Related(f.Stored) && f.Consul.AskedAt.Before(s.startedAt) { // its disk may have an old version
		return Step{Do: Fetch, Waiting: "the server on " + f.Self.Node + " has restarted, and must first read the in-sync set from Consul"}
	}
	if master, wrong := f.masterToFollow(); wrong && !s.awaitsAOF(f) {
		return Step{Do: Follow, Master: master}
	}
	s.progress.update(f)
	note := Note{RunID: f.Self.RunID, Engine: f.Self.Engine, Record: f.Stored, Local: f.Local, Barrier: s.nextBarrier(f)}
	note.Suspects = lostRecord == "" && s.suspects(f)
	if f.Self.Master || f.Self.LinkUp {
		note.Copy = nil
	}
	if note.Age == Outdated {
		best, found := f.lastResort(f.storing(f.Stored))
		note.LastResort = found && best.Node == f.Self.Node
	}
	if !reflect.DeepEqual(note, f.Self.Note) {
		return Step{Do: Publish, Note: note}
	}
	if lostRecord != "" {
		return Step{Waiting: lostRecord}
	}
	step := s.elect(f)
	if f.leads(f.Self) {
		step = s.lead(f)
	}
	switch idle, age := step.Do == Wait, f.Now.Sub(f.Consul.AskedAt); {
	case idle && step.Leads && age > repairInterval:
		step.Do, step.Record = Propose, f.Stored
	case idle && (step.Waiting != "" || f.Consul.Failing) && age > refetchInterval:
		step.Do = Fetch
	}
	return step
}

// awaitsAOF reports whether a server that has just started must stay detached until its AOF is complete. After a start from
// a snapshot it continues without a full sync, so a barrier that still lists it would count its acknowledgements at once.
func (s *State) awaitsAOF(f Facts) bool {
	firstRewrite := f.Self.Rewrite != 0 && f.Self.Rewrite != f.Local.SafeRewrite
	return !s.attached && f.Self.Follows == fleet.Addr{} && (f.Self.Loading || f.Self.AOFOff || firstRewrite)
}

// masterToFollow returns the master that the server should have, and whether it has another. A replica attaches only to a
// server that leads the stored term, so a replaced master gets no acknowledgement from a server that knows its successor.
func (f Facts) masterToFollow() (addr fleet.Addr, wrong bool) {
	if f.Stored.Version == 0 || f.Self.Master && f.holdsTerm(f.Self) {
		return addr, false
	}
	master := f.server(f.Stored.Master)
	stays := f.Self.Follows == master.Addr && (master.Master || master.RunID == "") // until it is seen as a replica
	if master.Node != f.Self.Node && (f.leads(master) || stays) {
		addr = master.Addr
	}
	return addr, f.Self.Master || f.Self.Follows != addr
}
