package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// ProofHeader carries the proof of the fleet key. See [secret.Key.Proof].
const ProofHeader = "Redfleet-Key-Proof"

const proofAdvice = "run the command with --api and the fleet key in $REDFLEET_KEY_FILE, or send the output of " +
	"redfleet key proof in the header " + ProofHeader

// limitWithoutProof lowers the admin role to operator if Consul grants it to everyone and r has no proof of the fleet key.
// Admin commands use the coordinator's key to read values and set passwords, which access to Consul alone does not allow.
func (s *Server) limitWithoutProof(r *http.Request, c caller) (caller, error) {
	isAdmin := c.Fleet == rbac.Admin || slices.Contains(slices.Collect(maps.Values(c.Groups)), rbac.Admin)
	if s.o.Key == nil || !isAdmin {
		return c, nil
	}
	if !c.anonymous() { // with a default policy of allow, the token of any application has the admin role
		everyone, err := s.tokens.holder(r.Context(), consul.Anonymous)
		if err != nil && everyone.resolvedAt.IsZero() && !errors.Is(err, consul.ErrDenied) {
			return c, err
		}
		if everyone.Fleet != rbac.Admin {
			return c, nil
		}
	}
	c.unproven = s.checkProof(r)
	if c.unproven == nil {
		return c, nil
	}
	limit := func(role rbac.Role) rbac.Role {
		if role == rbac.Admin {
			return rbac.Operator
		}
		return role
	}
	c.Fleet, c.Groups = limit(c.Fleet), maps.Clone(c.Groups) // the token cache shares the map
	for group, role := range c.Groups {
		c.Groups[group] = limit(role)
	}
	return c, nil
}

// checkProof returns why r does not prove that its sender has the fleet key, or nil.
func (s *Server) checkProof(r *http.Request) error {
	proof := strings.TrimSpace(r.Header.Get(ProofHeader))
	if proof == "" {
		return errors.New("the request has none")
	}
	key, err := s.key.get(context.WithoutCancel(r.Context()), s.o.Key) // other requests share the result
	if err != nil {
		return fmt.Errorf("coordinator %s cannot load its key: %w", s.o.Coordinator, err)
	}
	if !key.Accepts(s.o.Fleet, proof) {
		return errors.New("the proof in the request is from another key")
	}
	return nil
}

// keyCache limits how often requests load the fleet key, which may be in Vault.
type keyCache struct {
	mu       sync.Mutex
	key      secret.Key
	err      error
	loadedAt time.Time
}

func (k *keyCache) get(ctx context.Context, load func(context.Context) (secret.Key, error)) (secret.Key, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.loadedAt) >= reauthorizeInterval {
		k.key, k.err = load(ctx)
		k.loadedAt = time.Now()
	}
	return k.key, k.err
}
