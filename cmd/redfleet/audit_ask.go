package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// handOver returns the command's audit entry for a submission and marks it written, because the
// coordinator writes it with the request.
func handOver(ctx context.Context, h rbac.Holder) *fleet.Audit {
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

// witness attests to audit entry id in the name of the coordinator that served the API call.
func witness(ctx context.Context, keys fleet.Keys, entry *fleet.Audit, id string, r fleet.Request) {
	s := calledBy(ctx)
	if s == nil || entry == nil {
		return
	}
	a := *entry
	a.ID, a.At, a.Operations, a.Groups = id, time.Now(), []string{r.ID}, brief(r.Groups)
	// A submitter can forge the receipt, and must not get to choose which entry is overwritten.
	if told, _, err := s.own.Get(ctx, keys.Event(id)); err != nil || !tellsOf(told, a) {
		a.ID = ulid.Make().String()
	}
	if err := audit.Witness(context.WithoutCancel(ctx), s.own, keys, a); err != nil && !errors.Is(err, consul.ErrDenied) {
		fmt.Fprintf(trailOf(ctx).warn, "warning: the change was made, but its entry in redfleet audit may have no witness: %v\n", err)
	}
}

func tellsOf(event consul.Entry, a fleet.Audit) bool {
	e, err := records.Decode[fleet.Event](event.Key, event.Value)
	return err == nil && e.Audit != nil && e.Audit.Witness == "" && e.Audit.Accessor == a.Accessor && e.Audit.Verb == a.Verb && slices.Equal(e.Audit.Operations, a.Operations)
}
