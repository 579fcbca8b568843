package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

// world is a snapshot of a fleet with its groups' health.
type world struct {
	name   string
	world  fleet.World
	groups []fleet.Assessment
}

// load reads the whole fleet, retrying while Consul has no leader. It never writes (hazard K6).
func (c *connection) load(ctx context.Context) (out world, err error) {
	err = c.patiently(ctx, func(ctx context.Context) (err error) {
		out, err = c.loadNow(ctx)
		return err
	})
	return out, err
}

// loadGroup is like load, but fails if group is set and does not exist. A token scoped to that
// group is sufficient.
func (c *connection) loadGroup(ctx context.Context, group string) (world, error) {
	c.group = group
	w, err := c.load(ctx)
	if err != nil || group == "" {
		return w, err
	}
	return w, w.group(group)
}

// patiently retries read while Consul has no leader.
func (c *connection) patiently(ctx context.Context, read func(context.Context) error) error {
	return consul.Patiently(ctx, func(err error) {
		if c.tell != nil {
			c.tell(fmt.Sprintf("%v; retrying for up to %s", err, consul.Patience))
		}
	}, read)
}

// loadNow is like load, but does not retry.
func (c *connection) loadNow(ctx context.Context) (world, error) {
	name, client, err := c.open()
	if err != nil {
		return world{}, err
	}
	defer client.Close()
	var w fleet.World
	err = c.orFolder(func() (err error) {
		w, err = records.LoadWorld(ctx, client, name, time.Now(), true)
		return err
	}, func() (err error) {
		w, err = c.folders(ctx, client, name)
		return err
	})
	return world{name: name, world: w, groups: assess.Fleet(w)}, err
}

// folders reads the command's groups from the per-group records. For several groups, only specs and
// operations are merged.
func (c *connection) folders(ctx context.Context, client *consul.Client, name string) (all fleet.World, _ error) {
	groups := c.own
	if !c.anyGroup {
		groups = []string{c.group}
	}
	for i, group := range groups {
		f, err := records.LoadFolder(ctx, client, name, group, time.Now())
		if i == 0 || err != nil {
			if all = f.World; err != nil {
				return all, err
			}
			continue
		}
		maps.Copy(all.Requests, f.World.Requests)
		if all.Spec != nil && f.World.Spec != nil {
			all.Spec.Spec.Groups = append(all.Spec.Spec.Groups, f.World.Spec.Spec.Groups...)
		}
	}
	return all, nil
}

// orFolder calls whole to read the fleet's records, or folder if the token is group-scoped.
func (c *connection) orFolder(whole, folder func() error) error {
	if c.filed {
		return folder()
	}
	err := whole()
	if err != nil && !errors.Is(err, consul.ErrDenied) {
		return err
	}
	if refused := c.admit(err); refused != nil {
		return refused
	}
	if c.filed {
		return folder()
	}
	if err == nil || c.admitted || !fleet.ValidName(c.group) {
		return err
	}
	if own := folder(); !errors.Is(own, consul.ErrDenied) {
		c.filed = true
		return own
	}
	return err
}

// group returns a usage error if the fleet has no such group.
func (w world) group(name string) error {
	var known []string
	for _, g := range w.groups {
		if g.Name == name {
			return nil
		}
		known = append(known, g.Name)
	}
	return usagef("fleet %q has no group %q%s", w.name, name, didYouMean(name, known))
}

// withProxies adds proxy health. Only read-only commands use it, so a proxy never blocks a change.
func (w world) withProxies() world {
	w.groups = fleetstatus.WithProxies(w.world, w.groups)
	return w
}

// only limits the assessments and requests to group, unless it is empty.
func (w world) only(group string) world {
	if group == "" {
		return w
	}
	w.groups = slices.DeleteFunc(slices.Clone(w.groups), func(a fleet.Assessment) bool { return a.Name != group })
	w.world.Requests = maps.Clone(w.world.Requests)
	maps.DeleteFunc(w.world.Requests, func(_ string, r fleet.Request) bool { return !slices.Contains(r.Groups, group) })
	return w
}
