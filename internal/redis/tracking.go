package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/resp"
)

// ErrFlushed: a database was emptied, which names no key.
var ErrFlushed = errors.New("a database was flushed")

// Tracker hears which keys of a server change (CLIENT TRACKING with BCAST, Redis 6.0 and later). It is not told in
// which database, nor of SWAPDB, nor of what the consumer groups of a stream do.
type Tracker struct {
	conn    net.Conn
	answers chan []byte
	// ended is closed when nothing more is heard, for the reason in err.
	ended chan struct{}
	err   error
}

// Track calls changed, from a goroutine of its own, with each key that changes from now on.
func (n Network) Track(ctx context.Context, addr fleet.Addr, password string, changed func(key string)) (*Tracker, error) {
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	conn, _ := n.dialOnce(ctx, "tcp", addr.String())
	t := &Tracker{conn: conn, answers: make(chan []byte, 1), ended: make(chan struct{})}
	go func() {
		defer close(t.ended)
		t.err = fmt.Errorf("the changes on %s: %w", addr, t.hear(changed))
	}()
	hello := []string{"HELLO", "3"}
	if password != "" {
		hello = append(hello, "AUTH", cmp.Or(n.User, "default"), password)
	}
	for _, c := range [][]string{hello, {"CLIENT", "TRACKING", "ON", "BCAST"}} {
		if err := t.ask(ctx, c...); err != nil {
			t.Close()
			return nil, fmt.Errorf("%s %s on %s: %w", c[0], c[1], addr, err)
		}
	}
	return t, nil
}

func (t *Tracker) hear(changed func(string)) error {
	var replies resp.Replies
	var unread []byte
	for {
		n, err := replies.Next(unread)
		if err != nil {
			return err
		}
		if n == 0 {
			unread = slices.Grow(unread, 64<<10)
			if n, err = t.conn.Read(unread[len(unread):cap(unread)]); err != nil {
				return fmt.Errorf("%w: %w", ErrUnreachable, withoutPort(err))
			}
			unread = unread[:len(unread)+n]
			continue
		}
		frame := unread[:n]
		unread = unread[n:]
		if frame[0] != '>' {
			select {
			case t.answers <- frame:
			default: // nobody waits for it any more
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

// ask ends the tracker where the answer does not come: it would be taken for that of the next question.
func (t *Tracker) ask(ctx context.Context, command ...string) error {
	ctx, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	_, _ = t.conn.Write(resp.Command(command...)) // where it fails, so does the reading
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

// Sync returns once each change is told that was made before it was called. The server tells changes when it has
// answered all that it read with them, so one PING could overtake them.
func (t *Tracker) Sync(ctx context.Context) error {
	if err := t.ask(ctx, "PING"); err != nil {
		return err
	}
	return t.ask(ctx, "PING")
}

// Close returns when changed is called no more.
func (t *Tracker) Close() {
	_ = t.conn.Close()
	<-t.ended
}
