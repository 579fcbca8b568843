package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// awaitRequest prints a request's progress until it is done, noting if there is no leader.
func awaitRequest(ctx context.Context, client *consul.Client, name string, r fleet.Request, timeout time.Duration, progress io.Writer) (fleet.Request, error) {
	say := func(r fleet.Request, words string) {
		if !r.Refused && !r.Halted { // otherwise returned as the error
			fmt.Fprintln(progress, words)
		}
	}
	return followRequest(ctx, client, name, r, timeout, say, func(r fleet.Request) bool { return r.Phase == fleet.RequestDone })
}

// followRequest reports progress to say until the request is done, halts or satisfies enough.
func followRequest(ctx context.Context, client *consul.Client, name string, r fleet.Request, timeout time.Duration, say func(r fleet.Request, words string),
	enough func(fleet.Request) bool,
) (fleet.Request, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	keys := fleet.KeysOf(name)
	last := ""
	var bad error
	err := watchRequest(ctx, client, name, r, func(w fleet.World) {
		if problem := w.Problems[keys.Request(r.ID)]; problem != "" {
			bad = errors.New(problem)
			cancel()
			return
		}
		if next, found := w.Requests[r.ID]; found {
			r = next
		}
		words := kinds.All().InWords(r)
		if w.Leader != nil && *w.Leader == "" {
			words += "; " + nobodyLeads
		}
		if words != last {
			last = words
			say(r, words)
		}
		if r.Phase == fleet.RequestDone || r.Halted || enough(r) {
			cancel()
		}
	})
	switch {
	case bad != nil:
		return r, bad
	case r.Halted:
		return r, fmt.Errorf("operation %s has %s", r.ID, r.Waits)
	case r.Phase == fleet.RequestDone && r.Refused:
		return r, fmt.Errorf("operation %s was not carried out: %s", r.ID, r.Outcome)
	case r.Phase == fleet.RequestDone || enough(r):
		return r, nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return r, &exitError{exitUnreachable, fmt.Errorf("operation %s has not completed after %s and continues in the background; see: "+
			"redfleet operations", r.ID, timeout)}
	}
	if errors.Is(err, context.Canceled) {
		err = &exitError{exitUnreachable, fmt.Errorf("stopped waiting; operation %s continues in the background; see: redfleet operations", r.ID)}
	}
	return r, err
}

// watchRequest calls fn with records containing the request until ctx is done. With a group-scoped
// token, it polls the per-group records.
func watchRequest(ctx context.Context, client *consul.Client, name string, r fleet.Request, fn func(fleet.World)) error {
	keys := fleet.KeysOf(name)
	if r.Ask != "" && len(r.Groups) == 1 {
		_, _, err := client.Get(ctx, keys.Request(r.ID))
		for errors.Is(err, consul.ErrDenied) && ctx.Err() == nil {
			if f, err := records.LoadFolder(ctx, client, name, r.Groups[0], time.Now()); err == nil {
				fn(f.World)
			} else if errors.Is(err, consul.ErrDenied) {
				return err
			}
			select {
			case <-ctx.Done():
			case <-time.After(folderEvery):
			}
		}
	}
	return watchKeys(ctx, client, []string{keys.Lease(), keys.Request(r.ID)}, func(entries []consul.Entry) { fn(records.WorldOf(name, entries, time.Now())) })
}

// watchKeys calls fn serially with the latest entries for keys until ctx is done. A missing key has
// an empty entry.
func watchKeys(ctx context.Context, client *consul.Client, keys []string, fn func([]consul.Entry)) error {
	var mu sync.Mutex
	var watches sync.WaitGroup
	entries := make([]consul.Entry, len(keys))
	for i, key := range keys {
		watches.Go(func() {
			_ = client.WatchKey(ctx, key, func(e consul.Entry, _ bool) {
				mu.Lock()
				defer mu.Unlock()
				e.Key = key
				if entries[i] = e; ctx.Err() == nil {
					fn(entries)
				}
			})
		})
	}
	watches.Wait()
	return ctx.Err()
}
