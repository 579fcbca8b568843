package blocked

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/redfleet/redfleet/agent/apply"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// pollInterval is short, because a master that resumes before the kill acknowledges writes that are then lost.
	pollInterval = 100 * time.Millisecond
	// graceRounds is how many intervals the server has to answer a watch. They are counted and not timed, because the
	// whole node may have been paused. A server that answers is demoted instead, and needs no restart.
	graceRounds = 10
	// watchFor is how long a watch uses one goal and password before the loop starts a new one.
	watchFor = time.Minute
	// killTimeout limits the wait for the supervisor.
	killTimeout = 5 * time.Second
)

// watch follows one blocked process in the background.
type watch struct {
	*Killer
	*server
	goal       fleet.InstanceGoal
	via        redis.Network
	password   secret.Password
	invocation string
}

// run returns when the server has responded, exited or been killed, or after watchFor.
func (w watch) run(ctx context.Context) {
	if !w.wasMaster() {
		return
	}
	var probe sync.WaitGroup
	defer probe.Wait()
	blocked, end := context.WithTimeout(ctx, watchFor)
	defer end()
	patient := w.via
	patient.Timeout = watchFor
	own := patient.Server(w.goal.Addr, w.password.Reveal())
	defer func() { _ = own.Close() }() // this ends the probe's query
	probe.Go(func() {
		defer end()
		w.awaitReply(blocked, own)
	})
	peers := w.connect()
	defer peers.close()
	for round := 1; ctxtime.Sleep(blocked, pollInterval) == nil; round++ {
		if round < graceRounds {
			continue
		}
		if successor := peers.successor(blocked, w.Owner(w.goal.ID)); successor != "" && blocked.Err() == nil {
			if w.kill(ctx, successor) {
				return
			}
		}
	}
}

// wasMaster reports the role in the process's last reply or, if this agent has had none, in its configuration file.
func (w watch) wasMaster() bool {
	if last := w.reply.Load(); last != nil && last.invocation == w.invocation {
		return last.master
	}
	path := filepath.Join(apply.Dir(w.DataDir, w.goal.ID), "redis.conf")
	if w.seen.Load().Unmoved {
		path = w.goal.Adopted.Conf
	}
	conf, err := apply.ReadConf(path)
	return err == nil && conf != nil && !conf.Empty() && len(conf.Get("replicaof"))+len(conf.Get("slaveof")) == 0
}

// awaitReply returns once the server is no longer blocked. It records the role, which the loop's queries of a very slow
// server would never see.
func (w watch) awaitReply(ctx context.Context, own *redis.Server) {
	for {
		info, err := own.Progress(ctx)
		if err == nil {
			w.reply.Store(&reply{w.invocation, info.Role == fleet.RoleMaster})
		}
		if !isBlocked(err) || ctxtime.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}

// kill kills the process unless it is exiting anyway, and reports whether it tried.
func (w watch) kill(ctx context.Context, successor string) (tried bool) {
	s := w.seen.Load()
	mayBeSaving := s.Facts.Unit.Stopping && !redis.Busy(s.Err) // a script keeps it from handling SIGTERM
	kill := w.killFunc(&w.goal, s)
	if kill == nil || mayBeSaving || s.Facts.Unit.Invocation != w.invocation {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	log := w.Log.WithField("instance", w.goal.ID)
	if err := w.Effects.Do(ctx, LabelKill, kill); err != nil {
		log.WithError(err).Warn("cannot kill the replaced master, which is still blocked; retrying")
		return true
	}
	w.killed.Store(&w.invocation)
	e := fleet.Event{Group: w.goal.Group, What: "killed the replaced master on " + w.Node,
		Why: fmt.Sprintf("%s was still blocked after the server on %s had taken over; it restarts as a replica",
			w.goal.ID, successor)}
	log.Warn(e.What + ": " + e.Why)
	w.Report(e)
	return true
}
