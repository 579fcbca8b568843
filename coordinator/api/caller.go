package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
)

// caller is the identity behind a request's Consul token.
type caller struct {
	rbac.Holder
	token  string
	client *consul.Client
	// resolvedAt is when the token was resolved.
	resolvedAt time.Time
	// unproven is why the caller does not get the admin role that Consul grants it, or nil.
	unproven error
}

func (c caller) anonymous() bool { return c.token == consul.Anonymous || c.Accessor == "" }

const tokenAdvice = "use a Consul token with a role in this fleet; to create one, run redfleet role policy ROLE --create FILE"

func tokenOf(r *http.Request) string {
	token := r.Header.Get("X-Consul-Token")
	if scheme, rest, _ := strings.Cut(strings.TrimSpace(r.Header.Get("Authorization")), " "); strings.EqualFold(scheme, "Bearer") {
		token = rest
	}
	return cmp.Or(strings.TrimSpace(token), consul.Anonymous)
}

// caller authenticates r and rejects tokens that have no role.
func (s *Server) caller(r *http.Request) (caller, *Problem) {
	c, err := s.tokens.holder(r.Context(), tokenOf(r))
	if errors.Is(err, consul.ErrUnavailable) && s.authorizedForSnapshot(r.Context(), c) {
		err = nil
	}
	if err == nil {
		c, err = s.limitWithoutProof(r, c)
	}
	switch {
	case errors.Is(err, consul.ErrDenied):
		return c, problemf(http.StatusUnauthorized, tokenAdvice, "the token is unknown to Consul or has expired")
	case errors.Is(err, errNoToken):
		return c, problemf(http.StatusUnauthorized, tokenAdvice, "%v", err)
	case err != nil:
		return c, problemf(http.StatusServiceUnavailable, "try again when Consul is back; Redis and Sentinel keep running without it", "cannot verify the token: %v", err)
	case c.Stranger() && c.anonymous():
		return c, problemf(http.StatusUnauthorized, tokenAdvice,
			"a token is required to access fleet %q (header Authorization: Bearer TOKEN)", s.o.Fleet)
	case c.Stranger():
		return c, problemf(http.StatusForbidden, tokenAdvice, "this token has no role in fleet %q", s.o.Fleet)
	case c.anonymous() && canWrite(c.Holder):
		return c, requireLoopback(r)
	}
	return c, nil
}

// canWrite reports whether h has more than read access to the fleet or any group.
func canWrite(h rbac.Holder) bool {
	for group := range h.Groups {
		if h.In(group).Covers(rbac.Operator) {
			return true
		}
	}
	return h.Fleet.Covers(rbac.Operator)
}

// requireLoopback accepts only loopback requests, which protects the operator commands of a fleet that allows
// anonymous changes. It also checks the Host header to prevent DNS rebinding.
func requireLoopback(r *http.Request) *Problem {
	if from, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !from.Addr().IsLoopback() {
		return problemf(http.StatusForbidden, "connect from the coordinator's host, or through ssh -L", "Consul's ACLs allow anonymous changes to this fleet, so the "+
			"API accepts only local requests")
	}
	host, _, err := net.SplitHostPort(r.Host)
	if err != nil {
		host = strings.Trim(r.Host, "[]")
	}
	if _, err := netip.ParseAddr(host); err != nil && !strings.EqualFold(host, "localhost") {
		return problemf(http.StatusForbidden, "connect by IP address or as localhost", "Consul's ACLs allow anonymous changes to this fleet, so the "+
			"API rejects the host name %q", host)
	}
	return nil
}

// authorizedForSnapshot reports whether c was authorized at about the time of the current snapshot. Such a
// caller may keep reading during a Consul outage, when no changes are possible.
func (s *Server) authorizedForSnapshot(ctx context.Context, c caller) bool {
	if c.resolvedAt.IsZero() {
		return false
	}
	if c.Accessor == "" {
		return true
	}
	snap, err := s.o.Snapshots.Now(ctx)
	return err == nil && snap.AsOf.Sub(c.resolvedAt) < 2*reauthorizeInterval
}

const (
	// tokenTTL is the token cache lifetime for new calls, and reauthorizeInterval for streams. Consul still
	// authorizes each read and write of a command.
	tokenTTL            = time.Second
	reauthorizeInterval = 5 * time.Second
	// maxLookups limits concurrent token lookups. They share Consul's 200 connections per address
	// with the coordinator.
	maxLookups = 8
	// maxTokens limits the size of the token cache.
	maxTokens = 2 * maxStreams
)

var errNoToken = errors.New("malformed token: a token contains only letters, digits and hyphens")

// tokens caches token lookups.
type tokens struct {
	client  *consul.Client
	fleet   string
	lookups singleflight.Group
	limit   semaphore

	mu    sync.Mutex
	known map[[sha256.Size]byte]caller
}

func newTokens(client *consul.Client, fleet string) *tokens {
	return &tokens{client: client, fleet: fleet, limit: make(semaphore, maxLookups), known: map[[sha256.Size]byte]caller{}}
}

// holder resolves a token. With consul.ErrUnavailable, it returns the last cached result.
func (t *tokens) holder(ctx context.Context, token string) (caller, error) {
	key := sha256.Sum256([]byte(token))
	t.mu.Lock()
	before := t.known[key]
	t.mu.Unlock()
	if time.Since(before.resolvedAt) < tokenTTL {
		return before, nil
	}
	c, err, _ := t.lookups.Do(string(key[:]), func() (any, error) {
		c, err := t.lookUp(context.WithoutCancel(ctx), token) // other requests share this lookup
		if !errors.Is(err, consul.ErrUnavailable) {
			t.remember(key, c, err == nil)
		}
		return c, err
	})
	if errors.Is(err, consul.ErrUnavailable) {
		return before, err
	}
	found, _ := c.(caller)
	return found, err
}

func (t *tokens) lookUp(ctx context.Context, token string) (c caller, err error) {
	if c.client, err = t.client.As(token); err != nil {
		return c, errNoToken
	}
	leave, full := t.limit.enter(ctx, "Consul token lookups")
	if full != nil {
		return c, errors.Join(consul.ErrUnavailable, errors.New(full.Error))
	}
	defer leave()
	c.Holder, err = rbac.Of(ctx, c.client, t.fleet)
	c.token, c.resolvedAt = token, time.Now()
	return c, err
}

func (t *tokens) remember(key [sha256.Size]byte, c caller, good bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.known) >= maxTokens {
		maps.DeleteFunc(t.known, func(_ [sha256.Size]byte, c caller) bool { return time.Since(c.resolvedAt) > 2*reauthorizeInterval })
	}
	if delete(t.known, key); good && len(t.known) < maxTokens {
		t.known[key] = c
	}
}
