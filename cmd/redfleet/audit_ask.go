package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/audit"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
	"github.com/redfleet/redfleet/internal/role"
)

// handOver gives the verb's entry to an ask. The coordinator that takes it writes the entry with the request, so the verb leaves none.
func handOver(ctx context.Context, h role.Holder) *fleet.Audit {
	t := trailOf(ctx)
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.entry
	if t.written = true; calledBy(ctx) == nil {
		a.Accessor, a.Who = h.Accessor, strings.TrimSpace(a.Who+" ("+h.Name+")")
	}
	return &a
}

// witness has the coordinator that served the call vouch for the entry of that id.
func witness(ctx context.Context, keys fleet.Keys, entry *fleet.Audit, id string, r fleet.Request) {
	s := calledBy(ctx)
	if s == nil || entry == nil {
		return
	}
	a := *entry
	a.ID, a.At, a.Operations, a.Groups = id, time.Now(), []string{r.ID}, brief(r.Groups)
	// Who may write a desk can write an answer there. It must not choose the entry that is written over.
	if told, _, err := s.own.Get(ctx, keys.Event(id)); err != nil || !tellsOf(told, a) {
		a.ID = ulid.Make().String()
	}
	if err := audit.Witness(context.WithoutCancel(ctx), s.own, keys, a); err != nil && !errors.Is(err, consul.ErrDenied) {
		fmt.Fprintf(trailOf(ctx).warn, "warning: it is done, and redfleet audit may name no witness of it: %v\n", err)
	}
}

func tellsOf(event consul.Entry, a fleet.Audit) bool {
	e, err := records.Decode[fleet.Event](event.Key, event.Value)
	return err == nil && e.Audit != nil && e.Audit.Witness == "" && e.Audit.Accessor == a.Accessor && e.Audit.Verb == a.Verb && slices.Equal(e.Audit.Operations, a.Operations)
}
