package agent

import (
	"context"
	"fmt"
	"net/http"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Wake asks the agent that wrote a report to reread its goal from Consul, unless it has seen the epoch.
func Wake(ctx context.Context, agent fleet.Report, epoch uint64) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://%s/wake/%d", agent.HTTPAddress(), epoch), nil)
	if err != nil {
		return err
	}
	// A bare transport uses no HTTP proxy and follows no redirect.
	transport := &http.Transport{DisableKeepAlives: true}
	defer transport.CloseIdleConnections() // also cancels a dial that outlives ctx
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return fmt.Errorf("the agent at %s responded with status %d", req.Host, resp.StatusCode)
	}
	return nil
}
