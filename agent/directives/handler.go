// Package directives validates directives with the engine of a member, for a caller that has no engine of its own,
// such as the Kubernetes operator or a laptop. Requests are signed with the fleet key.
package directives

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	// purpose distinguishes these signatures from others of the fleet key.
	purpose         = "directives"
	recipientHeader = "Redfleet-Recipient"
	signatureHeader = "Redfleet-Signature"

	maxRequest = 256 << 10
	// timeout limits one request, including its wait for an earlier one.
	timeout = 20 * time.Second
)

// request asks for a verdict on Config. With an empty Config it only asks for the engine's version.
type request struct {
	Engine string `json:"engine"`
	// Version selects one of several installed versions. Without a match, the default binary is used.
	Version string           `json:"version,omitempty"`
	Config  fleet.Directives `json:"config,omitempty"`
	// Defaults asks for the engine's default values instead of a verdict.
	Defaults bool `json:"defaults,omitempty"`
	// Payload, an encrypted DUMP payload, asks instead whether one of Modules reads it.
	Payload []byte   `json:"payload,omitempty"`
	Modules []string `json:"modules,omitempty"`
}

type response struct {
	Version  string            `json:"version"`
	Verdict  engine.Verdict    `json:"verdict"`
	Defaults map[string]string `json:"defaults,omitempty"`
	Reads    *bool             `json:"reads,omitempty"`
}

// directiveName matches the names that redis.conf reads as one word, so that none can hide a reserved directive.
var directiveName = regexp.MustCompile(`^[\w.-]+$`)

type handler struct {
	key   secret.Key
	paths engine.Paths
	// busy admits one request at a time, because temporary servers count against the member's memory limit.
	busy chan struct{}
}

// Handler answers the requests of [Finder] with the engines in PATH. Directives that redfleet reserves are reported
// as problems and never reach the engine.
func Handler(key secret.Key) http.Handler { return HandlerAt(key, engine.Paths{}) }

// HandlerAt is like Handler, but uses the engines and modules at paths.
func HandlerAt(key secret.Key, paths engine.Paths) http.Handler {
	return handler{key: key, paths: paths, busy: make(chan struct{}, 1)}
}

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	control := http.NewResponseController(w) // the deadlines fail only for a writer without a connection
	_ = control.SetReadDeadline(time.Now().Add(timeout))
	_ = control.SetWriteDeadline(time.Now().Add(2 * timeout))
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err != nil {
		http.Error(w, "cannot read the request: "+err.Error(), http.StatusBadRequest)
		return
	}
	if !h.key.Signed(r.Header.Get(recipientHeader), purpose, body, r.Header.Get(signatureHeader)) {
		http.Error(w, "the request is not signed with this agent's fleet key", http.StatusForbidden)
		return
	}
	asked, err := parseRequest(body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	answer, err := h.validate(ctx, asked)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // the caller reports an incomplete answer
}

func parseRequest(body []byte) (r request, err error) {
	if err := json.Unmarshal(body, &r); err != nil {
		return r, fmt.Errorf("invalid request: %w", err)
	}
	for name := range r.Config {
		if !directiveName.MatchString(name) {
			return r, fmt.Errorf("%q is not the name of a directive", name)
		}
	}
	return r, nil
}

func (h handler) validate(ctx context.Context, r request) (response, error) {
	select {
	case h.busy <- struct{}{}:
		defer func() { <-h.busy }()
	case <-ctx.Done():
		return response{}, fmt.Errorf("waiting for another validation: %w", ctx.Err())
	}
	e, err := h.paths.Closest(ctx, fleet.EngineSpec{Name: r.Engine, Version: r.Version})
	if err != nil {
		return response{}, err
	}
	if r.Defaults {
		values, err := e.Defaults(ctx)
		return response{Version: e.Version.String(), Defaults: values}, err
	}
	if r.Payload != nil {
		payload, err := decryptPayload(h.key, r.Payload)
		if err != nil {
			return response{}, err
		}
		reads, err := e.ReadsPayload(ctx, r.Modules, payload)
		return response{Version: e.Version.String(), Reads: &reads}, err
	}
	verdicts, err := e.Validate(ctx, r.Config)
	if err != nil {
		return response{}, err
	}
	return response{Version: e.Version.String(), Verdict: verdicts[0]}, nil
}
