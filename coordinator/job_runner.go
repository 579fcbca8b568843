package coordinator

import (
	"maps"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
)

// jobRunner runs the switchovers and cluster jobs of one term in the background, and keeps their results for the
// operations. The next leader starts from the observed state.
type jobRunner struct {
	running sync.WaitGroup
	// changed wakes the loop when a job has released its slot.
	changed chan struct{}
	// lock lets concurrent switchovers share the fleet's lock.
	lock *switchover.Shared
	mu   sync.Mutex
	// jobs holds the latest job of each operation, by ID.
	jobs map[string]*job
}

// job is a switchover or a cluster job.
type job struct {
	// cluster and round identify a cluster job. cluster is empty for a switchover.
	cluster string
	round   int
	// active is set while the job occupies a slot: its cluster's only one, or one of operation.AtOnce switchovers.
	active, finished bool
	done             operation.Done
}

func newJobRunner() *jobRunner {
	return &jobRunner{changed: make(chan struct{}, 1), lock: switchover.NewShared(), jobs: map[string]*job{}}
}

// start runs work in the background as the job of operation id.
func (r *jobRunner) start(id string, j *job, work func() operation.Done) {
	r.update(func() { j.active, r.jobs[id] = true, j })
	r.running.Go(func() {
		done := work()
		r.update(func() {
			j.done = done
			j.active, j.finished = false, true
		})
		r.wake()
	})
}

// update applies a change to a job under the lock.
func (r *jobRunner) update(change func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change()
}

func (r *jobRunner) wake() { wakeup.Send(r.changed) }

// jobOf implements operation.Options.Job.
func (r *jobRunner) jobOf(op fleet.Operation) (_ *operation.Done, busy bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	j, isSwitchover := r.jobs[op.ID], op.Kind == fleet.OperationFailover
	switch {
	case j != nil && (isSwitchover || j.finished && j.round == op.Cluster.Round):
		return new(j.done), false
	case isSwitchover:
		return nil, r.activeIn("") >= operation.AtOnce
	}
	return nil, slices.ContainsFunc(op.Groups, func(group string) bool { return r.activeIn(group) > 0 })
}

// activeIn counts a cluster's active jobs, or the active switchovers if cluster is empty.
func (r *jobRunner) activeIn(cluster string) (n int) {
	for _, j := range r.jobs {
		if j.active && j.cluster == cluster {
			n++
		}
	}
	return n
}

// forgetClosed drops the finished jobs of operations that are no longer open.
func (r *jobRunner) forgetClosed(open []fleet.Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.jobs, func(id string, j *job) bool {
		return j.finished && !slices.ContainsFunc(open, func(op fleet.Operation) bool { return op.ID == id })
	})
}
