package publish

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// writeReport writes the report if it changed or a heartbeat is due. A session's first write
// acquires the key. Later writes check both the session and the previous index, which detects a
// second agent, even a clone with the same session.
func (p *Publisher) writeReport(ctx context.Context, r fleet.Report) error {
	sign := p.written != nil && sameReport(*p.written, r)
	if sign && p.Now().Sub(p.written.At) < heartbeatEvery && !p.heartbeatInDoubt() {
		return nil
	}
	r.At = p.Now()
	err := p.put(ctx, r, sign)
	if errors.Is(err, consul.ErrDenied) && !p.muted() {
		p.mute = p.Now()
		if p.put(ctx, r, sign) == nil {
			p.Log.WithError(err).Warn("coordinators have to read all reports of the fleet after each change; `redfleet init --consul …` " +
				"prints the current policies")
			return nil
		}
		p.mute = time.Time{} // a different permission is missing
	}
	if err != nil {
		p.written = nil // the stored report is unknown, so treat the next as changed
	}
	return err
}

// heartbeatInDoubt reports whether the last write was a heartbeat and an outage followed. The store of a containerized
// fleet does not save heartbeats, so after a restart it may hold a very old report.
func (p *Publisher) heartbeatInDoubt() bool {
	return p.written.News != p.written.At.UnixMilli() && p.outageSinceRenewal()
}

// muted reports whether writing the news key was recently denied, as with older tokens.
func (p *Publisher) muted() bool { return !p.mute.IsZero() && p.Now().Sub(p.mute) < compareEvery }

// put writes the report. Unless sign marks a heartbeat, it also updates the news key, which prompts
// coordinators to read the report.
func (p *Publisher) put(ctx context.Context, r fleet.Report, sign bool) error {
	var news []consul.Op
	switch {
	case p.muted():
	case sign && p.written.News != 0:
		r.News = p.written.News
	default:
		r.News = r.At.UnixMilli()
		news = append(news, consul.Set(p.Keys.News(p.Node), newsOf(r)))
	}
	value, err := records.Encode(r)
	if err != nil {
		return err
	}
	key := p.Keys.Report(p.Node)
	if p.session == "" || p.index == 0 || r.News != 0 && !p.holdsNews {
		return p.acquire(ctx, key, value, r)
	}
	err = p.Effects.Do(ctx, LabelReport, func(ctx context.Context) error {
		results, err := p.Client.Txn(ctx, append([]consul.Op{consul.CheckSession(key, p.session), consul.CAS(key, value, p.index)}, news...)...)
		if err != nil {
			return err
		}
		p.recordWrite(results, r)
		return nil
	})
	if errors.Is(err, consul.ErrConflict) {
		return p.resolve(ctx, key)
	}
	return err
}

func newsOf(r fleet.Report) []byte { return strconv.AppendInt(nil, r.News, 10) }

func (p *Publisher) recordWrite(results []consul.Entry, r fleet.Report) {
	for _, e := range results {
		p.index = max(p.index, e.Index)
	}
	p.written = &r
}

// resolve finds out who wrote the report since our last write.
func (p *Publisher) resolve(ctx context.Context, key string) error {
	e, found, err := p.Client.Get(ctx, key)
	if err != nil {
		return err
	}
	if !found || e.Session != p.session {
		p.forgetSession()
		return errors.New("the node's session was lost; creating a new one")
	}
	other, err := records.Decode[fleet.Report](key, e.Value)
	// This agent holds the port at its address, so a report from there must be its own: an earlier
	// run's delayed write, or a restored snapshot.
	if err == nil && other.Boot != p.Boot && other.Address != p.Address {
		return p.nameTakenError(other)
	}
	if e.Index < p.index { // Consul was restored: it may hold an outdated offer, and the watches may have missed that
		p.offered = nil
		p.Client.RestartWatches()
	}
	p.index, p.renewed = e.Index, p.Now() // a restored Consul has outdated tags in its catalog too
	return errors.New("the report was changed manually, the store restarted, or the response to a write was lost; writing it again")
}

// acquire locks the report key with this agent's session. It checks the holder before renewing a
// previous run's session: a holder at another address may be dead or a live clone, and only session
// expiry distinguishes them. An agent in a restart loop would otherwise postpone that expiry
// forever.
func (p *Publisher) acquire(ctx context.Context, key string, value []byte, r fleet.Report) error {
	holder, found, err := p.Client.Get(ctx, key)
	if err != nil {
		return err
	}
	if found && holder.Session != "" && holder.Session == p.session {
		if err := p.checkOwn(key, holder); err != nil {
			return err
		}
	}
	if err := p.ensureSession(ctx); err != nil {
		return err
	}
	if found && holder.Session != "" && holder.Session != p.session {
		if err := p.takeOver(ctx, key, holder); err != nil {
			return err
		}
	}
	ops := []consul.Op{consul.Lock(key, value, p.session)}
	if news := p.Keys.News(p.Node); r.News != 0 {
		// Lock the news key too, so that session expiry changes it. An earlier session may still
		// hold it.
		ops = append(ops, consul.Delete(news), consul.Lock(news, newsOf(r), p.session))
	}
	err = p.Effects.Do(ctx, LabelReport, func(ctx context.Context) error {
		watched := p.Client.WatchedIndex()
		results, err := p.Client.Txn(ctx, ops...)
		if err != nil {
			return err
		}
		p.holdsNews = r.News != 0
		p.recordWrite(results, r)
		if p.index < watched { // Consul was emptied before this session existed, so no lost session reveals it
			p.Client.RestartWatches()
		}
		return nil
	})
	if errors.Is(err, consul.ErrConflict) {
		return fmt.Errorf("the report key is locked or in its lock-delay: %w", err)
	}
	return err
}

// checkOwn returns ErrNameTaken if a clone of this host holds the key with the same session but a
// different address (hazard M4).
func (p *Publisher) checkOwn(key string, holder consul.Entry) error {
	other, err := records.Decode[fleet.Report](key, holder.Value)
	if err == nil && other.Boot != p.Boot && other.Address != p.Address {
		return p.nameTakenError(other)
	}
	return nil
}

// takeOver destroys the holder's session if it reported from this agent's address, and so was an
// earlier run. Any other holder keeps the name.
func (p *Publisher) takeOver(ctx context.Context, key string, holder consul.Entry) error {
	other, err := records.Decode[fleet.Report](key, holder.Value)
	if err != nil {
		return fmt.Errorf("%w: its report is locked by session %s and cannot be read: %w", ErrNameTaken, holder.Session, err)
	}
	if other.Address != p.Address {
		return p.nameTakenError(other)
	}
	return p.Effects.Do(ctx, LabelTakeOver, func(ctx context.Context) error {
		return p.Client.DestroySession(ctx, holder.Session)
	})
}

func (p *Publisher) ensureSession(ctx context.Context) error {
	if p.session != "" {
		err := p.Client.RenewSession(ctx, p.session)
		if err == nil {
			return nil
		}
		if !errors.Is(err, consul.ErrSessionGone) {
			return err
		}
		p.forgetSession()
	}
	return p.Effects.Do(ctx, LabelSession, func(ctx context.Context) error {
		id, err := p.Client.CreateSession(ctx, "redfleet agent "+p.Node, sessionTTL, lockDelay)
		if err != nil {
			return err
		}
		p.setSession(id)
		return p.Keep(id)
	})
}
