package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/records"
)

// write writes the spec with its requests, where the groups that are made anew have not begun to
// serve since the plan was shown: those keep what they were made with, and the spec would be wrong.
// A group that forms writes its record now and then, and so it is tried again.
func (a *application) write(ctx context.Context, name string, rec fleet.SpecRecord, asked []fleet.Request) error {
	for try := 1; ; try++ {
		forming, err := stillForming(ctx, a.client, name, asked)
		if err != nil {
			return err
		}
		err = writeSpecIf(ctx, a.client, name, rec, a.stored, forming, asked...)
		if exitCode(err) != exitLocked || len(forming) == 0 || try == holdTries {
			return err
		}
	}
}

// mostChecks leaves room for the spec and its requests in a transaction of 128 operations.
const mostChecks = 64

// stillForming gives the checks that the records of groups that are made anew are as they are now.
func stillForming(ctx context.Context, client *consul.Client, name string, asked []fleet.Request) ([]consul.Op, error) {
	var checks []consul.Op
	for _, r := range asked {
		if r.Kind != fleet.RequestRemake {
			continue
		}
		for _, group := range r.Groups {
			key := fleet.KeysOf(name).Group(group)
			entry, found, err := client.Get(ctx, key)
			if err != nil {
				return nil, err
			}
			if !found {
				continue // whoever elects it now checks the spec
			}
			rec, err := records.Decode[fleet.Group](key, entry.Value)
			if err != nil {
				return nil, err
			}
			if rec.Phase == fleet.PhaseServing {
				return nil, &exitError{exitLocked, fmt.Errorf("group %s began to serve just now, so it is not made anew; nothing was changed; apply the spec again to see what can be", group)}
			}
			if len(checks) < mostChecks {
				checks = append(checks, consul.CheckIndex(key, entry.Index))
			}
		}
	}
	return checks, nil
}

// mostBefore is the room for requests that say how their groups were before, and mostAtOnce that for
// them and the spec: all is written in one transaction, which takes 512 KiB in base64.
const (
	mostBefore = 128 << 10
	mostAtOnce = 320 << 10
)

// perRequest is how many groups one request has: the coordinator writes each of its steps in
// one transaction, which takes 128 operations, up to four for a group.
const perRequest = 25

// readPatiently is readForApply, and waits for a Consul that has no leader at the moment.
func (c *connection) readPatiently(ctx context.Context, client *consul.Client, name string) (now fleet.World, stored records.StoredSpec, err error) {
	err = c.patiently(ctx, func(ctx context.Context) (err error) {
		now, stored, err = readForApply(ctx, client, name)
		return err
	})
	return now, stored, err
}

// readForApply reads the fleet and, for the write over it, the spec as it is stored. A spec that
// cannot be read is never written over.
func readForApply(ctx context.Context, client *consul.Client, name string) (fleet.World, records.StoredSpec, error) {
	keys := fleet.KeysOf(name)
	entries, err := client.List(ctx, keys.Prefix(), keys.Open()...)
	if err != nil {
		return fleet.World{}, records.StoredSpec{}, fmt.Errorf("reading the records of fleet %q: %w", name, err)
	}
	w := records.WorldOf(name, entries, time.Now())
	// They tell of a dead machine at once, and a token for the records alone is enough.
	if services, err := records.Services(ctx, client, w.Spec); err == nil {
		w.Silent = records.Silent(name, services)
	}
	for _, problem := range w.Problems {
		return w, records.StoredSpec{}, fmt.Errorf("%s; nothing was changed", problem)
	}
	stored, err := records.SpecOf(name, entries)
	return w, stored, err
}

// writeSpec writes a spec and the requests that go with it together. It refuses when
// somebody else wrote a spec since it was read.
func writeSpec(ctx context.Context, client *consul.Client, name string, rec fleet.SpecRecord, read records.StoredSpec, requests ...fleet.Request) error {
	return writeSpecIf(ctx, client, name, rec, read, nil, requests...)
}

// writeSpecIf is writeSpec where checks hold too.
func writeSpecIf(ctx context.Context, client *consul.Client, name string, rec fleet.SpecRecord, read records.StoredSpec, checks []consul.Op, requests ...fleet.Request) error {
	ops, room := checks, min(mostBefore, mostAtOnce-read.Size())
	for _, r := range requests {
		made, err := records.Encode(r)
		if err != nil {
			return err
		}
		if r.Kind != fleet.RequestFailover {
			upon, err := records.Encode(operation.Upon(read.Record, rec, r))
			if err != nil {
				return err
			}
			if len(upon) <= room {
				made, room = upon, room-len(upon)
			}
		}
		ops = append(ops, consul.Create(fleet.KeysOf(name).Request(r.ID), made))
	}
	err := putSpec(ctx, client, read, rec, ops...)
	if errors.Is(err, consul.ErrConflict) {
		return &exitError{exitLocked, fmt.Errorf("somebody else changed the spec of fleet %q just now; nothing was changed; look at redfleet status and try again", name)}
	}
	return err
}

// putSpec writes a spec over the one that was read, with more steps in the same transaction.
func putSpec(ctx context.Context, client *consul.Client, read records.StoredSpec, rec fleet.SpecRecord, along ...consul.Op) error {
	change, err := read.Change(rec, strings.ToLower(rand.Text()[:revisionLength]))
	if err != nil {
		return err
	}
	err = change.Write(ctx, client, along...)
	if errors.Is(err, consul.ErrTooLarge) && !read.ByGroup {
		return fmt.Errorf("%w; nothing was changed. A spec of %s has to be kept by group: redfleet fleet migrate %s", err, count(len(rec.Spec.Groups), "group"), rec.Spec.Fleet.Name)
	}
	return err
}

// revisionLength gives 50 bits of chance, and keeps the list of 10,000 parts below 300 KB.
const revisionLength = 10
