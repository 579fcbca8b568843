package discovery

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const (
	// sampleLifetime is how long a sample stays on the server, and subscribeTimeout how long one server gets to take it.
	sampleLifetime, subscribeTimeout = 5 * time.Second, time.Second
	// replicaInterval is the time between two checks of the subscription at a replica.
	replicaInterval = 2 * time.Second
)

// answerSampleRequest samples the relay's clients in the background, and leaves the result on the server that delivered
// the request or, if that fails, on another one. Only the current password is accepted, because the result names
// clients and keys.
func (w *Watcher) answerSampleRequest(ctx context.Context, request redis.Hold, from fleet.Addr) {
	servers, password := append([]fleet.Addr{from}, w.serversExcept(from)...), w.password
	if password == "" || !w.verifyNotice(request, time.Now(), []string{redis.SamplePassword(password)}) {
		return
	}
	w.tasks.Go(func() {
		sample, ok := w.relay.Sample(ctx, traffic.ProxyWindow, request.Sample)
		if !ok {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, w.timeout(sampleLifetime))
		defer cancel()
		var failures []error
		for _, server := range servers {
			trying, cancel := context.WithTimeout(ctx, w.timeout(subscribeTimeout))
			withdraw, err := w.network().LeaveSample(trying, server, password, request.At, sample)
			if cancel(); err == nil {
				<-ctx.Done()
				withdraw()
				return
			}
			failures = append(failures, err)
		}
		w.Log.WithError(failures[0]).Warn("cannot answer redfleet clients")
	})
}

func (w *Watcher) serversExcept(addr fleet.Addr) (others []fleet.Addr) {
	for _, s := range w.group.Servers {
		others = append(others, s.Addr)
	}
	return slices.DeleteFunc(others, func(other fleet.Addr) bool { return other == addr })
}

// ListenAtReplica receives requests for samples at one replica, so that they arrive even if the master is blocked or at
// maxclients. In a cluster, the bus does that. It runs alongside Run until ctx is done.
func (w *Watcher) ListenAtReplica(ctx context.Context) {
	for attempt := 0; ctxtime.Sleep(ctx, replicaInterval) == nil; attempt++ {
		if login := w.replicaLogin(ctx, attempt); login.password != "" {
			w.listenAt(ctx, login, func() bool { return w.replicaLogin(ctx, attempt) == login })
		}
	}
}

// listenAt answers the requests at a server until the connection is lost, or current returns false.
func (w *Watcher) listenAt(ctx context.Context, login replicaLogin, current func() bool) {
	trying, cancel := context.WithTimeout(ctx, w.timeout(subscribeTimeout))
	p, err := w.network().AttendSamples(trying, login.addr, login.password)
	if cancel(); err != nil {
		w.Log.WithError(err).Debug("cannot subscribe to the requests of redfleet clients")
		return
	}
	connected, lost := context.WithCancel(ctx)
	defer lost()
	var reading sync.WaitGroup
	reading.Go(func() {
		defer lost()
		for request, err := p.Next(); err == nil; request, err = p.Next() {
			if request.Sample > 0 {
				w.post(ctx, func() { w.answerSampleRequest(ctx, request, login.addr) })
			}
		}
	})
	for ctxtime.Sleep(connected, replicaInterval) == nil {
		if !current() {
			break
		}
	}
	p.Close()
	reading.Wait()
}

// replicaLogin is where and how the proxy listens. It is zero if there is no replica.
type replicaLogin struct {
	addr     fleet.Addr
	password string
	as       fleet.Purpose
	tls      tlsSettings
}

// replicaLogin selects another replica for each attempt.
func (w *Watcher) replicaLogin(ctx context.Context, attempt int) replicaLogin {
	result := make(chan replicaLogin, 1)
	w.post(ctx, func() {
		var login replicaLogin
		if replicas := w.serversExcept(w.registeredAt); len(replicas) > 0 && !w.isCluster() {
			login = replicaLogin{replicas[attempt%len(replicas)], w.password, w.network().As, w.tlsSettings()}
		}
		result <- login
	})
	select {
	case login := <-result:
		return login
	case <-ctx.Done():
		return replicaLogin{}
	}
}
