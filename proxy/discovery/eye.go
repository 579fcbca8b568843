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
	"github.com/redfleet/redfleet/proxy/routing"
)

// eye polls one instance with one query on demand. Each eye has a goroutine, so an unresponsive
// instance delays no other.
type eye struct {
	w    *Watcher
	key  eyeKey
	kick chan struct{}
	stop context.CancelFunc
	// seen belongs to the watcher's goroutine, the fields below to the eye's.
	seen sight

	server   *redis.Server
	sentinel *redis.SentinelClient
	password string
	renewed  int
	road     road
	// refusedAt is when all passwords were last rejected.
	refusedAt time.Time
	last      sight
}

type eyeKey struct {
	question question
	addr     fleet.Addr
	// masterName and open apply to sentinels.
	masterName string
	open       bool
}

type question int

const (
	whoIsMaster question = iota
	whatAreYou
	whatIsYourCluster
)

// sight is a poll result.
type sight struct {
	eye *eye
	routing.Server
	named fleet.Addr
	view  routing.View
	runID string
	// running is when that process last answered, and replaced when the one before it did.
	running, replaced time.Time
	// password was used to log in, and masterAuth is the password that the server presents to
	// others.
	password, masterAuth string
	// refused lists the passwords tried, if all failed.
	refused []string
}

// refusedFor keeps a server's log from filling with failed logins.
const refusedFor = 2 * time.Second

func (e *eye) run(ctx context.Context) {
	defer e.hangUp()
	for {
		s := e.look(ctx)
		select {
		case e.w.sights <- s:
		case <-ctx.Done():
			return
		}
		select {
		case <-e.kick:
		case <-ctx.Done():
			return
		}
	}
}

func (e *eye) hangUp() {
	if e.server != nil {
		_ = e.server.Close()
	}
	if e.sentinel != nil {
		_ = e.sentinel.Close()
	}
	e.server, e.sentinel = nil, nil
}

// look polls the instance, trying each password until one works. With no passwords it only tests
// reachability.
func (e *eye) look(ctx context.Context) sight {
	passwords, renewed := e.w.keys.all()
	if len(passwords) == 0 || e.key.open {
		passwords = []string{""}
	}
	if slices.Equal(passwords, e.last.refused) && time.Since(e.refusedAt) < refusedFor {
		return e.last
	}
	if road := e.w.road(); road != e.road {
		e.hangUp()
		e.road = road
	}
	if renewed != e.renewed || !slices.Contains(passwords, e.password) {
		e.hangUp()
		e.password, e.renewed = passwords[0], renewed
	}
	s := e.ask(ctx)
	for _, password := range slices.DeleteFunc(slices.Clone(passwords), func(p string) bool { return p == s.password }) {
		if s.Locked {
			e.hangUp()
			e.password = password
			s = e.ask(ctx)
		}
	}
	if s.Locked {
		s.refused, e.refusedAt = passwords, time.Now()
	}
	e.last = s
	return s
}

func (e *eye) ask(ctx context.Context) sight {
	s := sight{eye: e, password: e.password}
	asked := time.Now()
	var err error
	switch via := e.w.network(); {
	case e.key.question == whoIsMaster && e.sentinel == nil:
		e.sentinel = via.Sentinel(e.key.addr, e.password)
	case e.key.question != whoIsMaster && e.server == nil:
		e.server = via.Server(e.key.addr, e.password)
	}
	switch e.key.question {
	case whoIsMaster:
		s.named, err = e.sentinel.GetMasterAddr(ctx, e.key.masterName)
	case whatIsYourCluster:
		s.view.View, s.view.Serves, err = e.server.Cluster(ctx)
	default:
		var in redis.Info
		in, s.masterAuth, err = e.server.Standing(ctx)
		s.runID, s.running, s.replaced = cmp.Or(in.RunID, e.last.runID), e.last.running, e.last.replaced
		if s.runID != e.last.runID {
			s.replaced = e.last.running
		}
		if in.RunID != "" {
			s.running = asked
		}
		if s.Server = standingOf(in); redis.Busy(err) && e.last.Role != "" { // keep the role, so SCRIPT KILL can be routed
			s.Server, err = e.last.Server, nil
		} else if err != nil { // in case the next reply is BUSY
			s.Server = e.last.Server
		}
	}
	if s.Answer = (routing.Answer{Addr: e.key.addr, Asked: asked}); err != nil {
		s.Error, s.Gone, s.Locked = err.Error(), errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, redis.ErrAuth)
	}
	s.view.Answer = s.Answer
	return s
}

func standingOf(in redis.Info) routing.Server {
	return routing.Server{Role: in.Role, Loading: in.Loading, Follows: in.Master, LinkUp: in.LinkUp, Followed: len(in.Replicas) > 0, Short: in.RefusesWrites(),
		ReplID: in.ReplID, ReplID2: in.ReplID2, Offset: in.Offset, SecondOffset: in.SecondOffset}
}
