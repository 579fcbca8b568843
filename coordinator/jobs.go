package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/redfleet/redfleet/coordinator/keeper"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// jobs tracks the cluster jobs of one term. They stop when the term ends.
type jobs struct {
	mu sync.Mutex
	// busy lists the groups with a running job.
	busy []string
	// done holds the last result of each open operation, by ID.
	done map[string]round
}

type round struct {
	number int
	operation.Done
}

// of implements operation.Options.Job.
func (j *jobs) of(r fleet.Request) (_ *operation.Done, busy bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if last, ended := j.done[r.ID]; ended && last.number == r.Cluster.Round {
		return &last.Done, false
	}
	return nil, slices.ContainsFunc(r.Groups, func(group string) bool { return slices.Contains(j.busy, group) })
}

func (j *jobs) forget(open []fleet.Request) {
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.done, func(id string, _ round) bool {
		return !slices.ContainsFunc(open, func(r fleet.Request) bool { return r.ID == id })
	})
}

func (j *jobs) begin(group string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.busy = append(j.busy, group)
}

func (j *jobs) end(job operation.Job, result any, err error) {
	done := operation.Done{Task: job.Task}
	done.Result, _ = json.Marshal(result) // only strings and numbers
	if err != nil {
		done.Err, done.Code = err.Error(), slotmove.CodeOf(err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.done == nil {
		j.done = map[string]round{}
	}
	j.done[job.For.ID] = round{job.For.Cluster.Round, done}
	j.busy = slices.DeleteFunc(j.busy, func(group string) bool { return group == job.For.Groups[0] })
}

// job starts a cluster job in the background.
func (t *term) job(ctx context.Context, w fleet.World, secrets *vault, job operation.Job) {
	group := job.For.Groups[0]
	o := keeper.Options{Layout: w.Cluster(group), Effects: t.effects}
	sealed, err := secrets.Of(group)
	if err == nil {
		o.Password, err = t.key.Open(sealed.Sealed, sealed.Recipient)
	}
	if err == nil {
		var issuer *pki.Issuer
		issuer, err = pki.Open(t.key, sealed)
		o.Network = t.network.Over(w.Way(group), issuer.ClientConfig()).For(fleet.ForRedfleet, sealed.OwnUsers())
	}
	if o.Layout == nil {
		err = errors.New("no goal contains the addresses of the cluster's instances")
	}
	t.jobs.begin(group)
	t.mover.running.Go(func() {
		var result any
		if err == nil {
			k := keeper.Open(o)
			defer k.Close()
			result, err = k.Do(ctx, job)
		}
		if err != nil {
			t.log.WithField("group", group).WithError(err).Warnf("job %s failed", job.Task)
		}
		t.jobs.end(job, result, err)
		t.mover.wake()
	})
}
