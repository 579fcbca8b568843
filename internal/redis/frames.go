package redis

import (
	"cmp"
	"errors"
	"net"
	"slices"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// frames reads the replies and messages of a connection that go-redis does not manage.
type frames struct {
	conn net.Conn
	// limit, unless 0, bounds the length of a frame. readSize, unless 0, replaces defaultReadSize.
	limit, readSize int
	unread          []byte
}

// defaultReadSize suits a subscription, whose messages are short and rare.
const defaultReadSize = 256

// next returns the next frame, which stays valid. It may be an error reply.
func (f *frames) next() ([]byte, error) {
	var replies resp.Replies
	for size := cmp.Or(f.readSize, defaultReadSize); ; {
		n, err := replies.Next(f.unread)
		if n > 0 {
			frame := f.unread[:n]
			f.unread = f.unread[n:]
			return frame, nil
		}
		if err != nil || f.limit > 0 && len(f.unread) > f.limit {
			return nil, resp.ErrReply
		}
		have := len(f.unread)
		f.unread = slices.Grow(f.unread, size)
		n, err = f.conn.Read(f.unread[have : have+size])
		if err != nil {
			return nil, err
		}
		f.unread = f.unread[:have+n]
	}
}

// frame is like next, but returns an error reply as an error.
func (f *frames) frame() ([]byte, error) {
	frame, err := f.next()
	if resp.Failed(frame) {
		return nil, errors.New(resp.Text(frame))
	}
	return frame, err
}

// Close closes the connection.
func (f *frames) Close() { _ = f.conn.Close() }
