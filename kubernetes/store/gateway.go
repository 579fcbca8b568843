package store

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"net/http"
	"slices"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/util/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Audience is the audience of the pods' tokens, which the API server itself therefore does not accept.
const Audience = "redfleet"

const (
	// reviewLife is how long a token stays accepted after its review, even if its pod has been deleted.
	reviewLife = 10 * time.Minute
	// maxReviews limits concurrent reviews. Anyone who reaches the port can cause one, and they share the operator's
	// allowance at the API server with the saves.
	maxReviews = 4
)

// Gateway passes each request to the store that belongs to the caller's ServiceAccount.
type Gateway struct {
	client  client.Client
	storeOf func(user string) http.Handler
	reviews *cache.Expiring
	// reviewing holds a value for each review in progress.
	reviewing chan struct{}
}

// NewGateway returns a Gateway. storeOf returns the store of a Kubernetes user, or nil if none is open.
func NewGateway(c client.Client, storeOf func(user string) http.Handler) *Gateway {
	return &Gateway{client: c, storeOf: storeOf, reviews: cache.NewExpiring(), reviewing: make(chan struct{}, maxReviews)}
}

func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	user, err := g.authenticate(r.Context(), r.Header.Get("X-Consul-Token"))
	switch store := g.storeOf(user); {
	case err != nil:
		http.Error(w, "the operator cannot review the token: "+err.Error(), http.StatusServiceUnavailable)
	case user == "":
		http.Error(w, "Permission denied: the token is not a ServiceAccount token for "+Audience, http.StatusForbidden)
	case store == nil:
		http.Error(w, "the operator has no RedisGroup for "+user+" yet", http.StatusServiceUnavailable)
	default:
		store.ServeHTTP(w, r)
	}
}

// authenticate returns the token's user, or "" if the token is invalid.
func (g *Gateway) authenticate(ctx context.Context, token string) (string, error) {
	id := sha256.Sum256([]byte(token))
	if user, known := g.reviews.Get(id); known {
		return user.(string), nil
	}
	if token == "" {
		return "", nil
	}
	select {
	case g.reviewing <- struct{}{}:
		defer func() { <-g.reviewing }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if user, known := g.reviews.Get(id); known { // a pod starts several requests together
		return user.(string), nil
	}
	review := authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{Audience}}}
	err := g.client.Create(ctx, &review)
	if err != nil || !review.Status.Authenticated || !slices.Contains(review.Status.Audiences, Audience) {
		return "", err
	}
	g.reviews.Set(id, review.Status.User.Username, reviewLife)
	return review.Status.User.Username, nil
}

// Serve serves TLS on address until ctx is done.
func (g *Gateway) Serve(ctx context.Context, address string, pair tls.Certificate) error {
	server := &http.Server{
		Addr: address, Handler: g, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 5 * time.Minute,
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS13},
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.ListenAndServeTLS("", ""); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
