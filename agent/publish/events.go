package publish

import (
	"context"
	"slices"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// writeEvents writes the queued events and requeues them on failure.
func (p *Publisher) writeEvents(ctx context.Context) error {
	p.mu.Lock()
	events := p.events
	p.events = nil
	p.mu.Unlock()
	if len(events) == 0 {
		return nil
	}
	err := p.recordEvents(ctx, events)
	if err != nil {
		p.mu.Lock()
		p.events = append(events, p.events...)
		p.mu.Unlock()
	}
	return err
}

// keepChatter and chatterAtOnce are the capacity and batch size of the trace event queue.
const keepChatter, chatterAtOnce = 120, 30

// Chat queues a trace event, preserving its timestamp.
func (p *Publisher) Chat(e fleet.Event) {
	e.Who, e.Node = "agent "+p.Node, p.Node
	p.mu.Lock()
	p.chatter = append(p.chatter[max(0, len(p.chatter)+1-keepChatter):], e)
	p.mu.Unlock()
	p.wakeUp()
}

// writeChatter writes one batch of trace events. It runs after all other writes.
func (p *Publisher) writeChatter(ctx context.Context) error {
	p.mu.Lock()
	n := min(len(p.chatter), chatterAtOnce)
	events := slices.Clone(p.chatter[:n])
	p.chatter = p.chatter[n:]
	p.mu.Unlock()
	if n == 0 {
		return nil
	}
	err := p.recordEvents(ctx, events)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.chatter = append(events, p.chatter...)
	} else if len(p.chatter) > 0 {
		p.wakeUp()
	}
	return err
}

func (p *Publisher) recordEvents(ctx context.Context, events []fleet.Event) error {
	var ops []consul.Op
	for _, e := range events {
		b, err := records.Encode(e)
		if err != nil {
			return err
		}
		id, err := ulid.New(ulid.Timestamp(p.Now()), p.names)
		if err != nil {
			return err
		}
		ops = append(ops, consul.Create(p.Keys.Event(id.String()), b))
	}
	return p.Effects.Do(ctx, LabelEvents, func(ctx context.Context) error {
		_, err := p.Client.Txn(ctx, ops...)
		return err
	})
}
