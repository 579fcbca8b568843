package metrics

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/traffic"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/secret"
)

// connectionsPath is the route at which an agent lists the clients of a master that accepts no new connection. The
// request, which is a timestamp, and the response are encrypted with the group's password, so only a caller that could
// run CLIENT LIST itself is served.
const connectionsPath = "/connections"

// maxClockSkew is how far a request's timestamp may be from the agent's time.
const maxClockSkew = 5 * time.Minute

func requestPurpose(server fleet.Addr) string { return "list the connections of " + server.String() }

type connectionsResponse struct {
	Sample  traffic.ServerSample
	Problem string
}

// connectionsHandler serves [FetchConnections]. inUse must be held by every other user of masters' connections.
func connectionsHandler(now func() time.Time, masters *Exporter, inUse *sync.Mutex) http.Handler {
	served := map[string]time.Time{} // guarded by inUse
	expired := func(_ string, at time.Time) bool { return now().Sub(at).Abs() > maxClockSkew }
	list := func(ctx context.Context, t Target, at time.Time) (r connectionsResponse) {
		inUse.Lock()
		defer inUse.Unlock()
		maps.DeleteFunc(served, expired)
		id := t.Addr.String() + " " + at.String()
		if _, repeated := served[id]; repeated || expired(id, at) {
			return connectionsResponse{Problem: "the request is a replay, or the clocks differ by more than 5 minutes"}
		}
		served[id] = at
		sample, err := masters.Connections(ctx, t)
		if err != nil {
			return connectionsResponse{Problem: err.Error()}
		}
		return connectionsResponse{Sample: sample}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		var server fleet.Addr
		var at time.Time
		_ = server.UnmarshalText([]byte(req.URL.Query().Get("server"))) // an invalid address has no target
		t, _ := masters.Target(server)
		request, password := req.URL.Query().Get("request"), t.Password.Reveal()
		stamp, ok := secret.DecryptShared(request, password, requestPurpose(server))
		if password == "" || !ok || at.UnmarshalText(stamp) != nil {
			http.Error(w, "the request lacks the password of a master that this agent is connected to", http.StatusForbidden)
			return
		}
		plain, _ := json.Marshal(list(req.Context(), t, at)) // it has only finite numbers and text
		writeJSON(w, secret.EncryptShared(plain, password, request))
	})
}

// FetchConnections lists a master's clients through the agent that wrote a report. It connects with via unless that is nil.
func FetchConnections(ctx context.Context, via redis.Dialer, agent fleet.Report, server fleet.Addr,
	password string) (traffic.ServerSample, error) {
	request := secret.EncryptShared([]byte(time.Now().UTC().Format(time.RFC3339Nano)), password, requestPurpose(server))
	var encrypted string
	var r connectionsResponse
	err := fetchFrom(ctx, via, agent, connectionsPath, url.Values{"server": {server.String()}, "request": {request}}, &encrypted)
	if err != nil {
		return r.Sample, err
	}
	if plain, ok := secret.DecryptShared(encrypted, password, request); !ok || json.Unmarshal(plain, &r) != nil {
		return r.Sample, errors.New("the agent's response is not encrypted with the group's password")
	}
	if r.Problem != "" {
		return r.Sample, errors.New(r.Problem)
	}
	return r.Sample, nil
}
