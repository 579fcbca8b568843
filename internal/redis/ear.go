package redis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// subscriberName is the client name of an agent's Sentinel subscription.
const subscriberName = "redfleet-events"

// Hear subscribes to the Sentinel events named in words and calls heard for each, until ctx is done
// or the connection closes. It sends no pings.
func (n Network) Hear(ctx context.Context, sentinel fleet.Addr, password string, words []string, heard func(word, text string)) error {
	soon, cancel := context.WithTimeout(ctx, n.timeout())
	defer cancel()
	conn, _ := n.dialOnce(soon, "tcp", sentinel.String())
	in := frames{conn: conn}
	defer in.Close()
	defer context.AfterFunc(ctx, in.Close)()
	hello := slices.Concat(resp.Command("CLIENT", "SETNAME", subscriberName), resp.Command(append([]string{"SUBSCRIBE"}, words...)...))
	if password != "" {
		hello = append(resp.Command(n.Auth(password)...), hello...)
	}
	_ = conn.SetWriteDeadline(time.Now().Add(n.timeout()))
	_, err := conn.Write(hello)
	for err == nil {
		var frame []byte
		if frame, err = in.frame(); err != nil || frame[0] != '*' {
			continue
		}
		if items := resp.Items(frame); len(items) == 3 && resp.Text(items[0]) == "message" {
			heard(resp.Text(items[1]), resp.Text(items[2]))
		}
	}
	return fmt.Errorf("SUBSCRIBE on %s: %w", sentinel, err)
}
