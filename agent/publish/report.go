package publish

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// writeReport writes the report where it changed or its sign of life is due.
// The first write of a session acquires the key, the later ones are guarded by
// the session and by the index of the write before, so that a second agent,
// even a clone with the same session, is found out.
func (p *Publisher) writeReport(ctx context.Context, r fleet.Report) error {
	sign := p.written != nil && sameReport(*p.written, r)
	if sign && p.Now().Sub(p.written.At) < signEvery {
		return nil
	}
	r.At = p.Now()
	err := p.put(ctx, r, sign)
	if errors.Is(err, consul.ErrDenied) && !p.muted() {
		p.mute = p.Now()
		if p.put(ctx, r, sign) == nil {
			p.Log.WithError(err).Warn("coordinators have to read all reports of the fleet after each change; `redfleet init --consul …` prints the policies as they are now")
			return nil
		}
		p.mute = time.Time{} // it was another right
	}
	if err != nil {
		p.written = nil // it may have been written, or another one stands there: the next one is news
	}
	return err
}

// muted: the token was from before there were news, a moment ago.
func (p *Publisher) muted() bool { return !p.mute.IsZero() && p.Now().Sub(p.mute) < compareEvery }

// put writes the report, and tells its news unless it is a sign of life: coordinators read the
// reports whose news changed.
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
		p.took(results, r)
		return nil
	})
	if errors.Is(err, consul.ErrConflict) {
		return p.resolve(ctx, key)
	}
	return err
}

func newsOf(r fleet.Report) []byte { return strconv.AppendInt(nil, r.News, 10) }

func (p *Publisher) took(results []consul.Entry, r fleet.Report) {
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
		return errors.New("the node's session was lost; a new one is made")
	}
	other, err := records.Decode[fleet.Report](key, e.Value)
	// At our own address, whose port is ours, it can only be an earlier life of this
	// agent: a write that was on its way, or a Consul that was restored.
	if err == nil && other.Boot != p.Boot && other.Address != p.Address {
		return p.taken(other)
	}
	if e.Index < p.index { // Consul was restored: it may hold an outdated offer, and the watches may have missed that
		p.offered = nil
		p.Client.LookAgain()
	}
	p.index, p.renewed = e.Index, p.Now() // a restored Consul has outdated tags in its catalog too
	return errors.New("the report was written with an answer that got lost, or by hand; it is written again")
}

// acquire takes the report's key for this agent's session. Who holds it is asked before
// the session of an earlier run is renewed: where that run was at another address, it may
// be gone or be this machine's twin, and only the session's end tells. An agent that is
// started again and again would put that end off for ever.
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
		// The session holds the news too, so that its end is news. An earlier one may hold them still.
		ops = append(ops, consul.Delete(news), consul.Lock(news, newsOf(r), p.session))
	}
	err = p.Effects.Do(ctx, LabelReport, func(ctx context.Context) error {
		results, err := p.Client.Txn(ctx, ops...)
		if err != nil {
			return err
		}
		p.holdsNews = r.News != 0
		p.took(results, r)
		return nil
	})
	if errors.Is(err, consul.ErrConflict) {
		return fmt.Errorf("the report's key is held or in its lock-delay: %w", err)
	}
	return err
}

// checkOwn: the session on our disk holds the key; a clone of this machine has
// the same session, and another address (hazard M4).
func (p *Publisher) checkOwn(key string, holder consul.Entry) error {
	other, err := records.Decode[fleet.Report](key, holder.Value)
	if err == nil && other.Boot != p.Boot && other.Address != p.Address {
		return p.taken(other)
	}
	return nil
}

// takeOver ends the session of an earlier run of this very agent: it reported
// from the same address, whose port this agent now holds. Any other holder
// keeps the name.
func (p *Publisher) takeOver(ctx context.Context, key string, holder consul.Entry) error {
	other, err := records.Decode[fleet.Report](key, holder.Value)
	if err != nil {
		return fmt.Errorf("%w: its report is held by session %s and cannot be read: %w", ErrNameTaken, holder.Session, err)
	}
	if other.Address != p.Address {
		return p.taken(other)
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
