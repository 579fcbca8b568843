package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/dcs/audit"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// trail is the audit entry for one command run. It is written right after the command's first
// write, so it exists even if the command then waits for hours or is killed.
type trail struct {
	warn io.Writer

	mu      sync.Mutex
	entry   fleet.Audit
	written bool
}

type trailKey struct{}

func trailOf(ctx context.Context) *trail {
	t, _ := ctx.Value(trailKey{}).(*trail)
	return t
}

// mostListed and longestListed keep an entry short.
const (
	mostListed    = 20
	longestListed = 80
)

func brief(all []string) []string {
	out := []string{}
	for _, text := range all[:min(len(all), mostListed)] {
		if len(text) > longestListed {
			text = strings.ToValidUTF8(text[:longestListed], "") + "…"
		}
		out = append(out, text)
	}
	if more := len(all) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("(%d more)", more))
	}
	return out
}

// audited wraps run so that it records an audit entry.
func audited(run func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		given := slices.Clone(args)
		cmd.Flags().Visit(func(f *pflag.Flag) {
			switch {
			case local(f), f.Name == "output":
			case f.Value.Type() == "bool" && f.Value.String() == "true":
				given = append(given, "--"+f.Name)
			default:
				given = append(given, "--"+f.Name+"="+strings.Trim(f.Value.String(), "[]"))
			}
		})
		t := &trail{warn: cmd.ErrOrStderr(), entry: fleet.Audit{Verb: strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" "), Args: brief(given), Who: who(cmd.Context())}}
		if params := argsOf(cmd); len(params) > 0 && params[0].Name == "group" && len(args) > 0 {
			t.entry.Groups = args[:1]
		}
		if s := calledBy(cmd.Context()); s != nil {
			t.entry.Accessor, t.entry.From, t.entry.Via, t.entry.Witness = s.Holder.Accessor, s.From, s.Via, s.witness
		} else {
			t.entry.From, _ = os.Hostname()
			if t.entry.Via = "command line"; os.Getenv("SUDO_USER") != "" {
				t.entry.Who = os.Getenv("SUDO_USER") + " as " + t.entry.Who
			}
		}
		cmd.SetContext(context.WithValue(cmd.Context(), trailKey{}, t))
		return run(cmd, args)
	}
}

// notePlan adds the plan to the pending audit entry.
func notePlan(ctx context.Context, plan specdiff.Saved) {
	t := trailOf(ctx)
	if t == nil {
		return
	}
	var lines []string
	for _, l := range plan.Lines {
		lines, t.entry.Groups = append(lines, l.Group+": "+l.Change()), append(t.entry.Groups, l.Group)
	}
	t.entry.Plan, t.entry.Changes = plan.ID, brief(lines)
}

// noteWrites hooks client so that an audited command's first write records its entry.
func noteWrites(ctx context.Context, client *consul.Client) {
	t, s := trailOf(ctx), calledBy(ctx)
	if t == nil {
		return
	}
	client.OnWrite(func(ctx context.Context, ops []consul.Op) {
		entry, keys, first := t.first(ops)
		if !first {
			return
		}
		ctx = context.WithoutCancel(ctx)
		var err error
		if s != nil {
			err = audit.Witness(ctx, s.own, keys, entry)
		} else {
			if token, err := client.OwnToken(ctx); err == nil {
				entry.Accessor, entry.Who = token.Accessor, strings.TrimSpace(entry.Who+" ("+token.Description+")")
			}
			err = audit.Tell(ctx, client, keys, entry)
		}
		if err != nil && !errors.Is(err, consul.ErrDenied) {
			fmt.Fprintf(t.warn, "warning: the change was made, but may be missing from redfleet audit: %v\n", err)
		}
	})
}

// first completes the entry if ops contains the command's first change. Spec parts do not count
// until their index is written.
func (t *trail) first(ops []consul.Op) (a fleet.Audit, keys fleet.Keys, first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.written {
		return a, keys, false
	}
	a = t.entry
	for _, op := range ops {
		if keys = fleet.KeysOf(fleet.NameIn(op.Key())); !op.Changes() || strings.HasPrefix(op.Key(), keys.SpecPart("")) {
			continue
		}
		t.written = true
		if e, _, _ := op.After(consul.Entry{Key: op.Key()}); strings.HasPrefix(op.Key(), keys.Requests()) {
			r, _ := records.Decode[fleet.Request](e.Key, e.Value) // it was encoded just now
			a.Operations, a.Groups = append(a.Operations, r.ID), slices.Concat(a.Groups, r.Groups)
		}
	}
	a.Groups = slices.Compact(slices.Sorted(slices.Values(a.Groups)))
	a.ID, a.At, a.Operations, a.Groups = ulid.Make().String(), time.Now(), brief(a.Operations), append([]string{}, a.Groups[:min(len(a.Groups), 2*mostListed)]...)
	return a, keys, t.written
}
