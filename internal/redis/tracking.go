package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// ErrFlushed reports a database flush, which names no keys.
var ErrFlushed = errors.New("a database was flushed")

// Tracker receives changed keys through CLIENT TRACKING BCAST (Redis 6.0 and later). It does not
// see the database number, SWAPDB or consumer group activity.
type Tracker struct {
	conn    net.Conn
	answers chan []byte
	// ended is closed when reading stops; err holds the cause.
	ended chan struct{}
	err   error
}

// Track calls changed from a separate goroutine for each subsequent key change.
func (n Network) Track(ctx context.Context, addr fleet.Addr, password string, changed func(key string)) (*Tracker, error) {
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	conn, _ := n.dialOnce(ctx, "tcp", addr.String())
	t := &Tracker{conn: conn, answers: make(chan []byte, 1), ended: make(chan struct{})}
	go func() {
		defer close(t.ended)
		t.err = fmt.Errorf("tracking changes on %s: %w", addr, t.receive(changed))
	}()
	hello := []string{"HELLO", "3"}
	if password != "" {
		hello = append(hello, "AUTH", cmp.Or(n.User, "default"), password)
	}
	for _, c := range [][]string{hello, {"CLIENT", "TRACKING", "ON", "BCAST"}} {
		if err := t.call(ctx, c...); err != nil {
			t.Close()
			return nil, fmt.Errorf("%s %s on %s: %w", c[0], c[1], addr, err)
		}
	}
	return t, nil
}

func (t *Tracker) receive(changed func(string)) error {
	in := frames{conn: t.conn, readSize: 64 << 10}
	for {
		frame, err := in.next()
		switch {
		case errors.Is(err, resp.ErrReply):
			return err
		case err != nil:
			return fmt.Errorf("%w: %w", ErrUnreachable, withoutPort(err))
		}
		if frame[0] != '>' {
			select {
			case t.answers <- frame:
			default: // the caller gave up
			}
			continue
		}
		if items := resp.Items(frame); len(items) == 2 && resp.Text(items[0]) == "invalidate" {
			keys := resp.Items(items[1])
			if len(keys) == 0 {
				return ErrFlushed
			}
			for _, key := range keys {
				changed(resp.Text(key))
			}
		}
	}
}

// call runs a command. A timeout closes the tracker, since a late reply would be mistaken for the
// next.
func (t *Tracker) call(ctx context.Context, command ...string) error {
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	_, _ = t.conn.Write(resp.Command(command...)) // errors surface in the reader
	select {
	case <-ctx.Done():
		t.Close()
		return fmt.Errorf("%w: %w", ErrUnreachable, ctx.Err())
	case <-t.ended:
		return t.err
	case answer := <-t.answers:
		if resp.Failed(answer) {
			return errors.New(resp.Text(answer))
		}
		return nil
	}
}

// Sync waits until all earlier changes have been delivered. It needs two PINGs, because the server
// sends invalidations after the replies of the same batch.
func (t *Tracker) Sync(ctx context.Context) error {
	if err := t.call(ctx, "PING"); err != nil {
		return err
	}
	return t.call(ctx, "PING")
}

// Close stops the tracker and waits for the last callback.
func (t *Tracker) Close() {
	_ = t.conn.Close()
	<-t.ended
}
