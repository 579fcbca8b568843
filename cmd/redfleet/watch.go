package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// watch calls show with first and after each change to the fleet's records, until ctx is done or
// show fails. Because reports age, it also reassesses the cached records every second without
// querying Consul.
func (c *connection) watch(ctx context.Context, first world, show func(world) error) error {
	if c.filed {
		if err := show(first); err != nil {
			return err
		}
		return c.watchFolder(ctx, show)
	}
	client, err := c.client()
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithCancel(ctx)
	changes, checks := make(chan []consul.Entry, 1), make(chan struct{}, 1)
	var watches sync.WaitGroup
	watches.Go(func() {
		keys := fleet.KeysOf(first.name)
		_ = client.WatchPrefix(ctx, keys.Prefix(), func(e []consul.Entry) {
			select {
			case <-changes: // drop the unread, outdated value
			default:
			}
			changes <- e
		}, keys.Open()...)
	})
	watches.Go(func() {
		_ = client.WatchSilent(ctx, first.name, func(map[string]fleet.Silence) {
			select {
			case checks <- struct{}{}:
			default:
			}
		})
	})
	defer func() { cancel(); watches.Wait() }()

	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	now := first.world
	for {
		if err := show(world{name: first.name, world: now, groups: assess.Fleet(now)}); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			now.Now = time.Now()
		case entries := <-changes:
			next := records.WithLeader(ctx, client, first.name, records.WorldOf(first.name, entries, time.Now()))
			now = withServices(ctx, client, first.name, next, now)
		case <-checks: // a dead node changes no record
			now.Now = time.Now()
			now = withServices(ctx, client, first.name, now, now)
		}
	}
}

// folderEvery is the poll interval for per-group records, matching the coordinator's write rate.
const folderEvery = 500 * time.Millisecond

// watchFolder polls the per-group records and Consul's checks and calls show. While Consul is
// unavailable or no coordinator maintains the records, it prints one notice instead.
func (c *connection) watchFolder(ctx context.Context, show func(world) error) error {
	for out := false; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(folderEvery):
		}
		w, err := c.loadNow(ctx)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			err = show(w)
		case errors.Is(err, consul.ErrOut) && !out:
			c.tell(err.Error())
		}
		if out = errors.Is(err, consul.ErrOut); err != nil && !out {
			return err
		}
	}
}

// withServices adds the catalog to w, reusing that of last on error.
func withServices(ctx context.Context, client *consul.Client, name string, w, last fleet.World) fleet.World {
	services, err := records.Services(ctx, client, w.Spec)
	if err != nil {
		w.Services, w.Silent = last.Services, last.Silent
		return w
	}
	w.Services, w.Silent = services, records.Silent(name, services)
	return w
}
