package directives

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/security/secret"
)

const (
	dialTimeout = 2 * time.Second
	// findTimeout is the time after which the next agent is tried.
	findTimeout = 5 * time.Second
	maxResponse = 4 << 20
)

// Finder returns a finder that uses the first of agents (host:port) that has the engine. The engine's Model keeps to
// that agent, so that one version decides all of a comparison, and is valid as long as the finder's context. If the
// agent fails later, the verdict has no settings and one problem without a path, which gives the reason. The engine's
// name can include a version, as in "redis 8.0".
func Finder(key secret.Key, agents []string) engine.Finder { return FinderVia(nil, key, agents) }

// FinderVia is like Finder, but connects with via unless that is nil.
func FinderVia(via redis.Dialer, key secret.Key, agents []string) engine.Finder {
	if via == nil {
		via = &net.Dialer{Timeout: dialTimeout}
	}
	return func(ctx context.Context, name, _ string) (engine.Engine, error) {
		reasons := []string{fmt.Sprintf("no agent is available to validate directives with %s", name)}
		for _, agent := range agents {
			e, err := remote{via: via, key: key, address: agent}.find(ctx, name)
			if err == nil {
				return e, nil
			}
			reasons = append(reasons, fmt.Sprintf("%s: %v", agent, err))
		}
		return engine.Engine{}, errors.New(strings.Join(reasons, "; "))
	}
}

// remote is one agent.
type remote struct {
	via     redis.Dialer
	key     secret.Key
	address string
}

func (re remote) find(ctx context.Context, name string) (engine.Engine, error) {
	name, wanted, _ := strings.Cut(name, " ")
	first, err := re.post(ctx, findTimeout, request{Engine: name, Version: wanted})
	if err != nil {
		return engine.Engine{}, err
	}
	version, err := semver.NewVersion(first.Version)
	if err != nil {
		return engine.Engine{}, fmt.Errorf("engine version %q: %w", first.Version, err)
	}
	query := func(r request) (response, error) {
		r.Version = wanted
		answer, err := re.post(ctx, timeout+dialTimeout, r)
		if err == nil && answer.Version != first.Version {
			return response{}, fmt.Errorf("its engine changed from %s to %s", first.Version, answer.Version)
		}
		return answer, err
	}
	defaults := func() (map[string]string, error) {
		answer, err := query(request{Engine: name, Defaults: true})
		return answer.Defaults, err
	}
	model := func(config fleet.Directives) engine.Verdict {
		answer, err := query(request{Engine: name, Config: config})
		if err != nil {
			reason := fmt.Sprintf("the agent at %s did not validate the directives: %v", re.address, err)
			return engine.Verdict{Problems: []fleet.Problem{{Message: reason}}}
		}
		return answer.Verdict
	}
	reads := func(modules []string, payload string) (bool, error) {
		encrypted, err := encryptPayload(re.key, payload)
		if err != nil {
			return false, err
		}
		answer, err := query(request{Engine: name, Modules: modules, Payload: encrypted})
		if err == nil && answer.Reads == nil {
			err = fmt.Errorf("the agent at %s did not check them", re.address)
		}
		return err == nil && *answer.Reads, err
	}
	return engine.Engine{Name: name, Version: version, Server: "agent at " + re.address,
		Model: model, ModelDefaults: defaults, ModelReads: reads}, nil
}

func (re remote) post(ctx context.Context, limit time.Duration, r request) (answer response, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	body, err := json.Marshal(r)
	if err != nil {
		return answer, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+re.address+"/directives/", bytes.NewReader(body))
	if err != nil {
		return answer, err
	}
	req.Header.Set(recipientHeader, re.key.Recipient())
	req.Header.Set(signatureHeader, re.key.Sign(purpose, body))
	// A bare transport uses no HTTP proxy and follows no redirect.
	transport := &http.Transport{DisableKeepAlives: true, DialContext: re.via.DialContext}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return answer, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
		return answer, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(reason))
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&answer)
	return answer, err
}
