package discovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/sys/wakeup"
	"github.com/redfleet/redfleet/proxy/routing"
)

// poller polls one instance with one query on demand. Each poller has a goroutine, so an unresponsive
// instance delays no other.
type poller struct {
	w       *Watcher
	key     pollerKey
	trigger chan struct{}
	stop    context.CancelFunc
	// latest belongs to the watcher's goroutine, the fields below to the poller's.
	latest pollResult

	server        *redis.Server
	sentinel      *redis.SentinelClient
	password      string
	keyGeneration int
	tls           tlsSettings
	// refusedAt is when all passwords were last rejected.
	refusedAt time.Time
	previous  pollResult
	cache     witnessCache
	site      siteCache
}

type pollerKey struct {
	kind queryKind
	addr fleet.Addr
	// masterName is set in a group with sentinels. open means that they require no password.
	masterName string
	group      string
	open       bool
	cluster    bool
}

type queryKind int

const (
	queryMaster queryKind = iota
	queryRole
	querySlotMap
)

// pollResult is the outcome of one query. Its kind determines whether Server, master and entry, or view is filled in.
type pollResult struct {
	poller *poller
	routing.Server
	master fleet.Addr
	entry  redis.Instance
	view   routing.View
	runID  string
	note   noteResult
	// witness is set with Server in a cluster.
	witness routing.Witness
	// answeredAt is when the process with runID last answered, and replacedAt when its predecessor did.
	answeredAt, replacedAt time.Time
	// password was used to log in, and masterAuth is the password that the server presents to others.
	password, masterAuth string
	// refused lists the passwords tried, if all failed.
	refused []string
}

// loginBackoff keeps a server's log from filling with failed logins.
const loginBackoff = 2 * time.Second

func (po *poller) run(ctx context.Context) {
	defer po.disconnect()
	for {
		r := po.poll(ctx)
		select {
		case po.w.results <- r:
		case <-ctx.Done():
			return
		}
		select {
		case <-po.trigger:
		case <-ctx.Done():
			return
		}
	}
}

func (po *poller) disconnect() {
	if po.server != nil {
		_ = po.server.Close()
	}
	if po.sentinel != nil {
		_ = po.sentinel.Close()
	}
	po.server, po.sentinel = nil, nil
}

// poll polls the instance, trying each password until one works. With no passwords it only tests reachability.
func (po *poller) poll(ctx context.Context) pollResult {
	passwords, generation := po.w.keys.all()
	if len(passwords) == 0 || po.key.open {
		passwords = []string{""}
	}
	if slices.Equal(passwords, po.previous.refused) && time.Since(po.refusedAt) < loginBackoff {
		return po.previous
	}
	if settings := po.w.tlsSettings(); settings != po.tls {
		po.disconnect()
		po.tls = settings
	}
	if generation != po.keyGeneration || !slices.Contains(passwords, po.password) {
		po.disconnect()
		po.password, po.keyGeneration = passwords[0], generation
	}
	r := po.query(ctx)
	for _, password := range slices.DeleteFunc(slices.Clone(passwords), func(p string) bool { return p == r.password }) {
		if r.Locked {
			po.disconnect()
			po.password = password
			r = po.query(ctx)
		}
	}
	if r.Locked {
		r.refused, po.refusedAt = passwords, time.Now()
	}
	po.previous = r
	return r
}

func (po *poller) query(ctx context.Context) pollResult {
	r := pollResult{poller: po, password: po.password}
	sentAt := time.Now()
	var err error
	switch via := po.w.network(); {
	case po.key.kind == queryMaster && po.sentinel == nil:
		po.sentinel = via.Sentinel(po.key.addr, po.password)
	case po.key.kind != queryMaster && po.server == nil:
		if via.As != "" {
			via.As = fleet.ForRedfleet // following a rotation needs CONFIG GET
		}
		po.server = via.Server(po.key.addr, po.password)
	}
	switch po.key.kind {
	case queryMaster:
		r.master, r.entry, err = po.sentinel.MasterAndEntry(ctx, po.key.masterName)
	case querySlotMap:
		r.view.View, r.view.Serves, err = po.server.Cluster(ctx)
	default:
		var in redis.Info
		if in, r.masterAuth, err = po.server.ObserveRole(ctx); err == nil {
			r.note, err = po.readNote(ctx, in)
		}
		r.runID = cmp.Or(in.RunID, po.previous.runID)
		r.answeredAt = po.previous.answeredAt
		r.replacedAt = po.previous.replacedAt
		if r.runID != po.previous.runID {
			r.replacedAt = po.previous.answeredAt
		}
		if in.RunID != "" {
			r.answeredAt = sentAt
		}
		r.Server = serverOf(in)
		if redis.Busy(err) && po.previous.Role != "" { // keep the role, so SCRIPT KILL can be routed
			r.Server, r.note, err = po.previous.Server, po.previous.note, nil
			r.note.askedAt = sentAt // no note can be added during a script
		} else if err != nil { // in case the next reply is BUSY
			r.Server, r.note = po.previous.Server, po.previous.note
		} else if po.key.masterName != "" && in.Role == fleet.RoleMaster {
			r.AllLapseAt = po.allLapseAt(ctx, sentAt)
		} else if po.key.masterName != "" {
			r.Standby = po.atStandbySite(ctx, in)
		}
		if po.key.cluster && in.RunID != "" {
			po.readWitness(ctx)
		}
		r.witness = po.cache.witness
	}
	r.PollResult = (routing.PollResult{Addr: po.key.addr, SentAt: sentAt})
	if err != nil {
		r.Error = err.Error()
		r.ConnRefused = errors.Is(err, syscall.ECONNREFUSED)
		r.Locked = errors.Is(err, redis.ErrAuth)
	}
	r.view.PollResult = r.PollResult
	return r
}

// allLapseAt returns the new value of routing.Server.AllLapseAt. If the master fails just now, it keeps the last one.
func (po *poller) allLapseAt(ctx context.Context, sentAt time.Time) time.Time {
	switch all, err := po.server.AllProxiesLapse(ctx); {
	case err != nil:
		return po.previous.AllLapseAt
	case all:
		return sentAt
	}
	return time.Time{}
}

func serverOf(in redis.Info) routing.Server {
	return routing.Server{Role: in.Role, Loading: in.Loading, Follows: in.Master, LinkUp: in.LinkUp,
		LinkIdle: in.LinkIdle, LinkDownFor: in.LinkDownFor, RefusesReads: in.RefusesReads,
		HasReplicas: len(in.Replicas) > 0, TooFewReplicas: in.RefusesWrites(),
		ReplID: in.ReplID, ReplID2: in.ReplID2, Offset: in.Offset, SecondOffset: in.SecondOffset}
}

// Poll intervals.
const (
	// idleInterval applies without clients, activeInterval with clients. A lease survives three missed polls.
	idleInterval, activeInterval = 2 * time.Second, 250 * time.Millisecond
	// While commands wait, fastInterval applies for fastPeriod, which covers most failovers, and then slowInterval.
	fastInterval, fastPeriod, slowInterval = 5 * time.Millisecond, time.Second, 50 * time.Millisecond
	// speedUpPeriod is how long a call to speedUp lasts.
	speedUpPeriod = 30 * time.Millisecond
	// intervalPerServer scales the interval with the size of a cluster.
	intervalPerServer = 10 * time.Millisecond
)

// pollRate holds the times from which the poll interval is computed.
type pollRate struct {
	// spedUpAt is the last call to speedUp, and fastSince the first of the current series.
	spedUpAt, fastSince time.Time
	// polledAt is the time of the last poll, and polledAllAt of the last poll of all servers.
	polledAt, polledAllAt time.Time
	// confirmedAt is the time of the last round of polls for a cluster's write leases.
	confirmedAt time.Time
}

// speedUp switches to fast polling for speedUpPeriod.
func (p *pollRate) speedUp(now time.Time) {
	if now.Sub(p.spedUpAt) > activeInterval {
		p.fastSince = now
	}
	p.spedUpAt = now
}

// triggerPolls triggers the polls that are due and returns the time until the next.
func (w *Watcher) triggerPolls(now time.Time) time.Duration {
	interval := idleInterval
	switch fast := w.spedUpAt.After(w.polledAt) || now.Sub(w.spedUpAt) < speedUpPeriod; {
	case fast && now.Sub(w.fastSince) < fastPeriod:
		interval = fastInterval
	case fast:
		interval = slowInterval
	case w.relay.HasClients():
		interval = activeInterval
	}
	if left := interval - now.Sub(w.polledAt); left > 0 {
		return left
	}
	w.polledAt = now
	pollAll := !w.isCluster() || now.Sub(w.polledAllAt) >= intervalPerServer*time.Duration(len(w.pollers))
	if pollAll {
		w.polledAllAt = now
	}
	confirmers := w.confirmers(now)
	for _, po := range w.pollers {
		if pollAll || po.key.kind != queryRole || po.latest.Error != "" || slices.Contains(confirmers, po.key.addr) {
			wakeup.Send(po.trigger)
		}
	}
	return interval
}
