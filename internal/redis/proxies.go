package redis

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/resp"
)

// The proxies of a group meet at its master, so that a planned failover reaches them without Consul, and wherever
// they run. Each listens to noticeChannel, and to writersChannel for as long as it may send commands there.
const (
	noticeChannel  = "__redfleet__:notice"
	writersChannel = "__redfleet__:writers"
	// A notice says for how many milliseconds how many proxies are to hold, and when it was given. Any user who may
	// publish could stop all of them, so it is signed with the group's password, and then with that of the proxies' own user.
	noticeFormat = "hold %d %d %d"
)

// Proxies counts those that may send commands to this server.
func (s *Server) Proxies(ctx context.Context) (int, error) {
	reply, err := s.do(ctx, "PUBSUB", "NUMSUB", writersChannel)
	if pair, _ := reply.([]any); len(pair) == 2 {
		n, _ := pair[1].(int64)
		return int(n), nil
	}
	return 0, err
}

// HoldProxies has the proxies send nothing new for so long at most. They are so many.
func (s *Server) HoldProxies(ctx context.Context, d time.Duration, proxies int) error {
	text := fmt.Sprintf(noticeFormat, d.Milliseconds(), proxies, time.Now().UnixMicro())
	signed := text + " " + sign(s.digest, text)
	if s.proxies != (digest{}) {
		signed += " " + sign(s.proxies, text)
	}
	_, err := s.do(ctx, "PUBLISH", noticeChannel, signed)
	return err
}

// ReleaseProxies has them go on.
func (s *Server) ReleaseProxies(ctx context.Context) error { return s.HoldProxies(ctx, 0, 0) }

func sign(key digest, text string) string {
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// Hold is what HoldProxies said, and when by the clock of who did.
type Hold struct {
	For        time.Duration
	Proxies    int
	At         time.Time
	text       string
	signatures []string
}

// SignedWith tells whether who gave it has a password.
func (h Hold) SignedWith(password string) bool {
	want := []byte(sign(digestOf(password), h.text))
	return slices.ContainsFunc(h.signatures, func(signature string) bool { return hmac.Equal([]byte(signature), want) })
}

// Presence is a proxy's connection to those channels. go-redis's own would connect again by itself, and log that.
type Presence struct{ frames }

// frames reads what comes on a connection that has subscribed.
type frames struct {
	conn   net.Conn
	unread []byte
}

// Attend has a proxy count at a master.
func (n Network) Attend(ctx context.Context, master fleet.Addr, password string) (*Presence, error) {
	conn, _ := n.dialOnce(ctx, "tcp", master.String())
	p := &Presence{frames{conn: conn}}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, err := conn.Write(slices.Concat(resp.Command(n.Auth(password)...), resp.Command("SUBSCRIBE", noticeChannel, writersChannel)))
	for i := 0; i < 3 && err == nil; i++ {
		_, err = p.frame()
	}
	if err != nil {
		p.Close()
		return nil, fmt.Errorf("SUBSCRIBE on %s: %w", master, err)
	}
	_ = conn.SetDeadline(time.Time{})
	return p, nil
}

func (p *frames) frame() ([]byte, error) {
	var replies resp.Replies
	for {
		n, err := replies.Next(p.unread)
		if frame := p.unread[:n]; n > 0 {
			if p.unread = p.unread[n:]; resp.Failed(frame) {
				return nil, fmt.Errorf("%s", resp.Text(frame))
			}
			return frame, nil
		}
		if err != nil || len(p.unread) > bufferSize {
			return nil, resp.ErrReply
		}
		more := make([]byte, 256)
		if n, err = p.conn.Read(more); err != nil {
			return nil, err
		}
		p.unread = append(p.unread, more[:n]...)
	}
}

// Next waits for the next notice, or for the end of the connection.
func (p *Presence) Next() (h Hold, err error) {
	for {
		frame, err := p.frame()
		if err != nil {
			return h, err
		}
		items := resp.Items(frame)
		if len(items) != 3 || resp.Text(items[0]) != "message" {
			continue
		}
		var ms, at int64
		if _, err := fmt.Sscanf(resp.Text(items[2]), noticeFormat, &ms, &h.Proxies, &at); err == nil {
			h.For, h.At, h.text = time.Duration(ms)*time.Millisecond, time.UnixMicro(at), fmt.Sprintf(noticeFormat, ms, h.Proxies, at)
			h.signatures = strings.Fields(strings.TrimPrefix(resp.Text(items[2]), h.text))
			return h, nil
		}
	}
}

// Writes says whether the proxy may send commands there. Where the connection is lost, Next tells.
func (p *Presence) Writes(may bool) {
	command := "UNSUBSCRIBE"
	if may {
		command = "SUBSCRIBE"
	}
	_, _ = p.conn.Write(resp.Command(command, writersChannel))
}

// Close ends it.
func (p *frames) Close() { _ = p.conn.Close() }
