package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
)

// request creates an operation and returns it with its final ID.
func (c *connection) request(ctx context.Context, name string, r fleet.Request) (fleet.Request, error) {
	return c.submit(ctx, name, r, fleet.Ask{Request: &r}, func() error {
		client, err := c.client()
		if err != nil {
			return err
		}
		made, err := records.Encode(r)
		if err == nil {
			_, err = client.Txn(ctx, consul.Create(fleet.KeysOf(name).Request(r.ID), made))
		}
		return err
	})
}

// submit stores r by calling write if the token may write directly. Otherwise it sends ask to the
// coordinator, which assigns the ID of a new operation.
func (c *connection) submit(ctx context.Context, name string, r fleet.Request, ask fleet.Ask, write func() error) (fleet.Request, error) {
	if c.holder == nil {
		return r, write()
	}
	client, err := c.client()
	if err != nil {
		return r, err
	}
	v, _ := verbOf(c.cmd)
	group := ""
	if len(r.Groups) > 0 {
		group = r.Groups[0]
	}
	a := asking{client: client, name: name, keys: fleet.KeysOf(name), desk: c.holder.Desk(v, group), id: ulid.Make().String()}
	entry := handOver(ctx, *c.holder)
	ask.Format, ask.By, ask.Audit = fleet.Format, who(ctx), entry
	if ask.Hold == nil && r.Kind == fleet.RequestFailover { // for coordinators that predate roles
		ask.From, ask.To, ask.Force, ask.Within = r.Node, r.To, r.Force, r.Within
	}
	answer, err := a.ask(ctx, ask)
	switch {
	case err != nil:
		return r, err
	case answer.Refused != "":
		return r, fmt.Errorf("nothing was changed: %s", answer.Refused)
	case ask.Hold == nil:
		r.ID, r.Ask = answer.Request, a.id
	}
	witness(ctx, a.keys, entry, answer.Audit, r)
	return r, nil
}

// asking is one submission to a coordinator's inbox.
type asking struct {
	client   *consul.Client
	name, id string
	keys     fleet.Keys
	desk     fleet.Desk
}

// answerEvery is the poll interval for the answer.
const answerEvery = 50 * time.Millisecond

// ask writes a submission and waits for the leader's answer, withdrawing it if not picked up in
// time.
func (a asking) ask(ctx context.Context, ask fleet.Ask) (answer fleet.Answer, err error) {
	held, key := a.keys.Lease(), a.keys.Desk(a.desk)+a.id
	if a.desk.Group != "" {
		held = a.keys.Excerpt(a.desk.Group)
	}
	lease, _, err := a.client.Get(ctx, held)
	if err != nil {
		return answer, err
	}
	if ask.Term = lease.Session; ask.Term == "" {
		return answer, &exitError{exitUnreachable, errors.New("no coordinator is leader, and this token's role requires one; nothing " +
			"was changed. Start a coordinator or use an admin token")}
	}
	value, err := records.Encode(ask)
	if err != nil {
		return answer, err
	}
	written, err := a.client.Txn(ctx, consul.Create(key, value))
	if err != nil {
		return answer, err
	}
	settle, stop := context.WithTimeout(context.WithoutCancel(ctx), beginsIn+lastWordIn)
	defer stop()
	for end := time.Now().Add(beginsIn); settle.Err() == nil; time.Sleep(answerEvery) {
		e, found, err := a.client.Get(settle, key)
		switch {
		case err != nil:
		case !found:
			return a.unanswered(settle)
		case e.Index != written[0].Index:
			_, _ = a.client.Txn(settle, consul.Delete(key)) // otherwise the coordinator deletes it
			return records.Decode[fleet.Answer](key, e.Value)
		case ctx.Err() != nil || time.Now().After(end):
			if _, err := a.client.Txn(settle, consul.CheckIndex(key, e.Index), consul.Delete(key)); err == nil {
				return fleet.Answer{Refused: "no coordinator accepted the request, so it was withdrawn; a switchover must wait for any " +
					"other in the same group, see: redfleet operations"}, nil
			}
		}
	}
	return answer, &exitError{exitUnreachable, errors.New("the request was submitted, but its result cannot be read from Consul; see: " +
		"redfleet operations")}
}

// unanswered finds the request for a deleted submission. Coordinators that predate roles create a
// failover request without answering.
func (a asking) unanswered(ctx context.Context) (fleet.Answer, error) {
	for range 4 {
		time.Sleep(folderEvery)
		w, err := a.world(ctx)
		if err != nil {
			return fleet.Answer{}, err
		}
		for _, r := range w.Requests {
			if r.Ask == a.id {
				return fleet.Answer{Request: r.ID}, nil
			}
		}
	}
	return fleet.Answer{}, errors.New("the coordinator dropped the request: either the leader changed, or it is too old to support " +
		"roles; check redfleet operations and try again")
}

func (a asking) world(ctx context.Context) (fleet.World, error) {
	if a.desk.Group == "" {
		return records.LoadWorld(ctx, a.client, a.name, time.Now(), false)
	}
	f, err := records.LoadFolder(ctx, a.client, a.name, a.desk.Group, time.Now())
	return f.World, err
}
