package main

import (
	"context"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// liveGroup is a serving group, for commands that connect to its servers directly.
type liveGroup struct {
	world
	spec    fleet.GroupSpec
	record  fleet.Group
	key     secret.Key
	servers shards.Servers
}

// openGroup loads a serving group. It needs the fleet key and read access to the group's secret.
func (c *connection) openGroup(ctx context.Context, group string) (g liveGroup, err error) {
	if g.world, err = c.loadGroup(ctx, group); err != nil {
		return g, err
	}
	w := g.world.world
	if g.key, err = c.sealingKey(g.name, w); err != nil {
		return g, err
	}
	if g.record = w.Groups[group]; g.record.Phase != fleet.PhaseServing || w.Spec == nil {
		return g, fmt.Errorf("group %q is not serving yet; see: redfleet status %s", group, group)
	}
	spec := w.Spec.Spec.WithDefaults()
	g.spec, _ = spec.Group(group)
	g.servers, err = c.servers(ctx, w, g.key, group)
	return g, err
}

// servers returns the connection details for a serving group.
func (c *connection) servers(ctx context.Context, w fleet.World, key secret.Key, group string) (shards.Servers, error) {
	sec, found, err := c.sealedSecret(ctx, group)
	if err == nil && !found {
		err = fmt.Errorf("group %q has no password in Consul; see: redfleet status %s", group, group)
	}
	if err != nil {
		return shards.Servers{}, err
	}
	return shards.Open(w, key, sec, redis.Network{})
}

// note records a change to a group's data as an event, and so in the audit log, even if ctx is
// canceled.
func (c *connection) note(ctx context.Context, group, what, why string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	name, client, err := c.open()
	if err != nil {
		return err
	}
	defer client.Close()
	event, err := records.Encode(fleet.Event{At: time.Now(), Who: who(ctx), Group: group, What: what, Why: why})
	if err == nil {
		_, err = client.Txn(ctx, consul.Create(fleet.KeysOf(name).Event(ulid.Make().String()), event))
	}
	return err
}

// passwordOf decrypts the password that all of a group's instances accept for user, or the group's
// password if user is empty.
func (c *connection) passwordOf(ctx context.Context, key secret.Key, group, user string) (_ secret.Password, found bool, _ error) {
	rec, found, err := c.sealedSecret(ctx, group)
	if err == nil && found {
		rec, err = ofUser(rec, user)
	}
	if err != nil || !found {
		return secret.Password{}, false, err
	}
	password, err := key.Open(rec.Sealed, rec.Recipient)
	if err != nil {
		return secret.Password{}, false, fmt.Errorf("decrypting the password of group %q: %w", group, err)
	}
	return password, true, nil
}

func (c *connection) sealedSecret(ctx context.Context, group string) (rec fleet.Secret, found bool, _ error) {
	name, client, err := c.open()
	if err != nil {
		return rec, false, err
	}
	defer client.Close()
	at := fleet.KeysOf(name).Secret(group)
	var entry consul.Entry
	err = c.patiently(ctx, func(ctx context.Context) (err error) {
		entry, found, err = client.Get(ctx, at)
		return err
	})
	if err != nil {
		return rec, false, fmt.Errorf("reading the secret of group %q: %w", group, err)
	}
	if found {
		rec, err = records.Decode[fleet.Secret](at, entry.Value)
	}
	return rec, found, err
}
