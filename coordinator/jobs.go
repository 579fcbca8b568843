package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/clusterjobs"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/coordinator/slotmove"
	"github.com/redfleet/redfleet/coordinator/switchover"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// startJob starts a job in the background.
func (t *term) startJob(ctx context.Context, state fleet.State, secrets *secretStore, work operation.Job) {
	switch work.Task {
	case operation.TaskSwitchover:
		t.startSwitchover(ctx, work.For)
	case operation.TaskCompare:
		t.startComparison(ctx, state, secrets, work.Comparison)
	default:
		t.startClusterJob(ctx, state, secrets, work)
	}
}

// startSwitchover starts a switchover in the background. Once a sentinel has the request, the switchover completes in
// bounded time even if the term ends.
func (t *term) startSwitchover(ctx context.Context, op fleet.Operation) {
	j := &job{done: operation.Done{Running: true, Message: "checking that the group is ready for a switchover"}}
	log := t.log.WithField("group", op.Groups[0])
	var movedAt time.Time
	runner := switchover.Runner{Client: t.client, Fleet: t.fleet, Key: t.key, Network: t.network, Random: t.random,
		Lease: t.lease.Session(), Effects: t.effects, Shared: t.jobs.lock}
	runner.Moved = func() {
		movedAt = t.now()
		t.jobs.update(func() { j.active = false })
		t.jobs.wake()
	}
	runner.Progress = func(format string, args ...any) {
		text := fmt.Sprintf(format, args...)
		log.Info(text)
		t.jobs.update(func() { j.done.Message = text })
	}
	t.jobs.start(op.ID, j, func() operation.Done {
		result, err := runner.Run(ctx, op)
		done := operation.Done{Task: operation.TaskSwitchover, Message: strings.Join(result.Summary(), "; "),
			Result: switchover.EncodeResult(result, err, movedAt)}
		if op.Drill != "" { // the drill reports the rest
			done.Message = result.Summary()[0]
		}
		if err != nil {
			done.Err = err.Error()
			log.WithError(err).Warn("the switchover did not complete as planned")
		}
		return done
	})
}

// startClusterJob starts a cluster job in the background. It stops when the term ends.
func (t *term) startClusterJob(ctx context.Context, state fleet.State, secrets *secretStore, work operation.Job) {
	group := work.For.Groups[0]
	o := clusterjobs.Options{Layout: state.Cluster(group), Effects: t.effects, RestartedForModules: state.RestartedForModules(group),
		HasModules: clusterjobs.HasModules(state, group)}
	for _, i := range assess.Cluster(state, group).Servers {
		if i.ErrorReply == "LOADING" {
			o.Loading = append(o.Loading, i.ID)
		}
	}
	sealed, err := secrets.Of(group)
	if err == nil {
		o.Password, err = t.key.Decrypt(sealed.Sealed, sealed.Recipient)
	}
	if err == nil {
		var issuer *pki.Issuer
		issuer, err = pki.DecryptIssuer(t.key, sealed)
		o.Network = t.network.Over(state.TLSMode(group), issuer.ClientConfig()).For(fleet.ForRedfleet, sealed.OwnUsers())
		o.Network.Admin = state.Admin(group)
	}
	if o.Layout == nil {
		err = errors.New("no goal contains the addresses of the cluster's instances")
	}
	j := &job{cluster: group, round: work.For.Cluster.Round}
	t.jobs.start(work.For.ID, j, func() operation.Done {
		var result any
		if err == nil {
			k := clusterjobs.Open(o)
			defer k.Close()
			result, err = k.Do(ctx, work)
		}
		done := operation.Done{Task: work.Task}
		done.Result, _ = json.Marshal(result) // only strings and numbers
		if err != nil {
			done.Err, done.Code = err.Error(), slotmove.CodeOf(err)
			t.log.WithField("group", group).WithError(err).Warnf("job %s failed", work.Task)
		}
		return done
	})
}
