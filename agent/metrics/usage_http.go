package metrics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/stats"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// UsagePath is the agent's route. With the parameter group, it serves one group's readings with samples and slow logs.
const UsagePath = "/stats"

const (
	// slowLogTimeout keeps a busy server from delaying the other figures.
	slowLogTimeout = 500 * time.Millisecond
	writeTimeout   = 10 * time.Second
	maxResponse    = 64 << 20
)

// slowLogReader returns a server's newest slow log entries. It must omit the arguments, because the agent's port
// is not authenticated.
type slowLogReader func(context.Context, fleet.Addr) ([]stats.SlowEntry, error)

// Handler serves the readings for [FetchUsage].
func (r *usageRecorder) Handler(now func() time.Time, slowLog slowLogReader) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		group := req.URL.Query().Get("group")
		readings := r.readings(now(), group)
		ctx, cancel := context.WithTimeout(req.Context(), slowLogTimeout)
		defer cancel()
		var asking sync.WaitGroup
		for i, reading := range readings {
			if group != "" && reading.Figures != nil {
				asking.Go(func() { readings[i].Slow, _ = slowLog(ctx, reading.Addr) }) // the figures are useful without it
			}
		}
		asking.Wait()
		writeJSON(w, readings)
	})
}

func writeJSON(w http.ResponseWriter, response any) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // the caller reports an incomplete response
}

// FetchUsage queries the agent that wrote a report, through via unless that is nil. See [UsagePath] for group.
func FetchUsage(ctx context.Context, via redis.Dialer, agent fleet.Report, group string) ([]stats.Reading, error) {
	host, _, _ := net.SplitHostPort(agent.HTTPAddress())
	var readings []stats.Reading
	err := fetchFrom(ctx, via, agent, UsagePath, url.Values{"group": {group}}, &readings)
	own := func(r stats.Reading) bool { return r.Addr.Host == agent.Address || r.Addr.Host == agent.Hostname }
	if isLoopback(host) && !isLoopback(agent.Address) && !slices.ContainsFunc(readings, own) { // this is another host
		return nil, errors.New("the agent listens only on loopback; change http in its agent.toml")
	}
	return readings, err
}

func isLoopback(host string) bool {
	ip, _ := netip.ParseAddr(host)
	return host == "localhost" || ip.IsLoopback()
}

func fetchFrom(ctx context.Context, via redis.Dialer, agent fleet.Report, path string, query url.Values, response any) error {
	to := url.URL{Scheme: "http", Host: agent.HTTPAddress(), Path: path, RawQuery: query.Encode()}
	// A bare transport uses no HTTP proxy and follows no redirect.
	transport := &http.Transport{DisableKeepAlives: true}
	if via != nil {
		transport.DialContext = via.DialContext
	}
	defer transport.CloseIdleConnections() // also cancels a dial that outlives ctx
	if agent.HTTPSIssuer != "" {
		to.Scheme, transport.TLSClientConfig = "https", pki.PinnedConfig(agent.HTTPSIssuer, agent.Address)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return explain(ctx, to.Host, err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusBadRequest:
		return errors.New("the agent has https = true, but no certificate, because no group on its node uses TLS")
	case http.StatusForbidden:
		return fmt.Errorf("the agent at %s has no connection to this server with the group's password", to.Host)
	default:
		return fmt.Errorf("the agent at %s responded with status %d", to.Host, resp.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(response); err != nil {
		return explain(ctx, to.Host, err)
	}
	return nil
}

func explain(ctx context.Context, address string, err error) error {
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("no response from the agent at %s; if a firewall blocks it, use --api", address)
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("the agent at %s refused the connection", address)
	}
	return fmt.Errorf("cannot query the agent at %s: %w", address, err)
}
