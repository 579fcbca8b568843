package consul

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/hashicorp/consul/api"
)

// CreateSession creates a session that expires between ttl and twice ttl after its last renewal
// (hazard K1). Consul accepts a ttl from 10 s to 24 h. On expiry its locks are released, but cannot
// be acquired for lockDelay, which may be 0.
//
// The session has no health checks. With the default, serfHealth, a gossip flap would invalidate it
// (hazard K2).
func (c *Client) CreateSession(ctx context.Context, name string, ttl, lockDelay time.Duration) (string, error) {
	body := map[string]any{
		"Name":       name,
		"TTL":        ttl.String(),
		"Behavior":   api.SessionBehaviorRelease,
		"LockDelay":  lockDelay.String(),
		"NodeChecks": []string{},
	}
	// api.Session.CreateNoChecks omits a lock-delay of 0, which then defaults to 15 s.
	var created struct{ ID string }
	err := c.call(ctx, "creating the session "+name, func(ctx context.Context) error {
		_, err := c.api.Raw().Write("/v1/session/create", body, &created, writeOptions(ctx))
		return err
	})
	if err == nil && created.ID == "" {
		err = fmt.Errorf("creating the session %s: %w: the response has no session ID", name, ErrUnavailable)
	}
	return created.ID, err
}

// RenewSession resets the session's TTL, or returns ErrSessionGone.
func (c *Client) RenewSession(ctx context.Context, id string) error {
	what := "renewing the session " + id
	var gone bool
	err := c.call(ctx, what, func(ctx context.Context) error {
		var entries []*api.SessionEntry
		// Unlike api.Session.Renew, the raw call exposes the HTTP status.
		_, err := c.api.Raw().Write("/v1/session/renew/"+id, nil, &entries, writeOptions(ctx))
		var status api.StatusError
		if errors.As(err, &status) && status.Code == http.StatusNotFound {
			gone = true
			return nil
		}
		gone = err == nil && len(entries) == 0
		return err
	})
	if err != nil || !gone {
		return err
	}
	// A restarted leader answers renewals before it has replayed its log. An abandoned session would keep its locks
	// for twice its TTL.
	switch _, found, err := c.ReadSession(ctx, id); {
	case err != nil:
		return err
	case found:
		return fmt.Errorf("%s: %w: its leader is still starting", what, ErrUnavailable)
	}
	return fmt.Errorf("%s: %w", what, ErrSessionGone)
}

// DestroySession destroys the session, if it exists.
func (c *Client) DestroySession(ctx context.Context, id string) error {
	return c.call(ctx, "destroying the session "+id, func(ctx context.Context) error {
		_, err := c.api.Session().Destroy(id, writeOptions(ctx))
		return err
	})
}

// Session describes a Consul session.
type Session struct {
	ID        string
	Name      string
	TTL       time.Duration
	LockDelay time.Duration
	// Checks are the associated health checks. redfleet uses none (hazard K2).
	Checks []string
}

// ReadSession looks a session up; found is false when it has ended.
func (c *Client) ReadSession(ctx context.Context, id string) (s Session, found bool, err error) {
	err = c.call(ctx, "reading the session "+id, func(ctx context.Context) error {
		entry, _, err := c.api.Session().Info(id, consistentOptions(ctx))
		if err != nil || entry == nil {
			return err
		}
		ttl, err := time.ParseDuration(entry.TTL)
		if err != nil && entry.TTL != "" {
			return fmt.Errorf("invalid TTL %q: %w", entry.TTL, err)
		}
		s = Session{ID: entry.ID, Name: entry.Name, TTL: ttl, LockDelay: entry.LockDelay}
		s.Checks = append(append(s.Checks, entry.Checks...), entry.NodeChecks...)
		found = true
		return nil
	})
	return s, found, err
}
