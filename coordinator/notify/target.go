package notify

import (
	"context"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// target is a delivery method. Its errors must contain no secret, and only the host of a URL.
type target interface {
	// ready validates the configuration.
	ready() error
	send(ctx context.Context, m message) error
}

func targetOf(c specfile.Receiver) target {
	if len(c.Command) > 0 {
		return command{Receiver: c}
	}
	return newWebhook(c)
}

// Try sends one test event to a receiver, without retries or Consul.
func Try(ctx context.Context, fleetName, who string, c specfile.Receiver) error {
	return targetOf(c).send(ctx, message{ID: ulid.Make().String(), Fleet: fleetName,
		Event: fleet.Event{At: time.Now(), Who: who, Kind: kindTest, What: "this is a test of the receiver " + c.Name, Why: "redfleet notify test"}})
}
