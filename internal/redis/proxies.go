package redis

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// Proxies register on the master, so a switchover reaches them anywhere without Consul. Each
// subscribes to noticeChannel, and to writersChannel while it may send commands.
const (
	noticeChannel  = "__redfleet__:notice"
	writersChannel = "__redfleet__:writers"
	// lapseChannel has the proxies that let their write lease lapse before a failover; see package proxy/routing.
	lapseChannel = "__redfleet__:lapse"
	// noticeFormat holds the duration in milliseconds, the proxy count and a timestamp. Any
	// publisher could stall the proxies, so notices are signed with the group password and then the
	// proxy user's.
	noticeFormat = "hold %d %d %d"
	// A cluster's notice has the milliseconds, the HoldStep, the time and the slots. The cluster bus carries it to
	// every server, so a proxy may listen at any of them.
	slotNoticeFormat = "slots %d %s %d %s"
)

// HoldStep is a step of the hold during which slots of a cluster change their master.
type HoldStep string

// The steps, in order.
const (
	// HoldBegin makes each proxy hold commands for the slots, and leave the writers channel once none is in flight.
	HoldBegin HoldStep = "begin"
	// HoldResubscribe makes each proxy move its subscribers to the new master, and then rejoin the writers channel.
	HoldResubscribe HoldStep = "resubscribe"
	// HoldEnd releases the held commands.
	HoldEnd HoldStep = "end"
)

// OwnChannel reports whether redfleet uses a channel for its own coordination.
func OwnChannel(name string) bool { return strings.HasPrefix(name, "__redfleet__:") }

// Proxies counts the proxies that may send commands to this server.
func (s *Server) Proxies(ctx context.Context) (int, error) {
	reply, err := s.do(ctx, "PUBSUB", "NUMSUB", writersChannel)
	if pair, _ := reply.([]any); len(pair) == 2 {
		n, _ := pair[1].(int64)
		return int(n), nil
	}
	return 0, err
}

// AllProxiesLapse reports whether every proxy that is registered at this server used AttendLapsing.
func (s *Server) AllProxiesLapse(ctx context.Context) (bool, error) {
	reply, err := s.do(ctx, "PUBSUB", "NUMSUB", noticeChannel, lapseChannel)
	counts, _ := reply.([]any)
	return len(counts) == 4 && number(counts[1]) == number(counts[3]), err
}

// HoldProxies tells the proxies to hold new commands for up to d. proxies is their number.
func (s *Server) HoldProxies(ctx context.Context, d time.Duration, proxies int) error {
	return s.publishNotice(ctx, fmt.Sprintf(noticeFormat, d.Milliseconds(), proxies, time.Now().UnixMicro()))
}

// HoldSlots announces a step of a hold to a cluster's proxies. The hold expires unless another step follows within d.
// A proxy ignores further notices with the same time.
func (s *Server) HoldSlots(ctx context.Context, step HoldStep, slots fleet.Slots, at time.Time, d time.Duration) error {
	const mostRanges = 256 // a notice has to fit into bufferSize
	if len(slots) > mostRanges {
		slots = fleet.Slots{{First: slots[0].First, Last: slots[len(slots)-1].Last}}
	}
	return s.publishNotice(ctx, fmt.Sprintf(slotNoticeFormat, d.Milliseconds(), step, at.UnixMicro(), slots))
}

// SubscribedSlots returns the slots of the sharded channels that have subscribers on this server.
func (s *Server) SubscribedSlots(ctx context.Context) (fleet.Slots, error) {
	reply, err := s.do(ctx, "PUBSUB", "SHARDCHANNELS")
	channels, _ := reply.([]any)
	slots := make([]int, len(channels))
	for i, channel := range channels {
		slots[i] = fleet.SlotOf(text(channel))
	}
	return fleet.SlotsOf(slots...), err
}

func (s *Server) publishNotice(ctx context.Context, text string) error {
	signed := text + " " + sign(s.digest, text)
	if s.proxies != (digest{}) {
		signed += " " + sign(s.proxies, text)
	}
	_, err := s.do(ctx, "PUBLISH", noticeChannel, signed)
	return err
}

// ReleaseProxies ends a hold.
func (s *Server) ReleaseProxies(ctx context.Context) error { return s.HoldProxies(ctx, 0, 0) }

func sign(key digest, text string) string {
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

// Hold is a parsed notice. At is from the sender's clock.
type Hold struct {
	For        time.Duration
	Proxies    int
	At         time.Time
	text       string
	signatures []string
	// Step and Slots are set by HoldSlots.
	Step  HoldStep
	Slots fleet.Slots
	// Sample is set by RequestSamples. Such a notice holds nothing.
	Sample int
}

// SignedWith reports whether the notice was signed with password.
func (h Hold) SignedWith(password string) bool {
	want := []byte(sign(digestOf(password), h.text))
	return slices.ContainsFunc(h.signatures, func(signature string) bool { return hmac.Equal([]byte(signature), want) })
}

// Presence is a proxy's subscription to both channels. It avoids go-redis, which would reconnect
// automatically and log it.
type Presence struct{ frames }

// Attend registers a proxy on a master.
func (n Network) Attend(ctx context.Context, master fleet.Addr, password string) (*Presence, error) {
	return n.attend(ctx, master, password, noticeChannel, writersChannel)
}

// AttendLapsing is like Attend for a proxy that lets its write lease lapse before a failover.
func (n Network) AttendLapsing(ctx context.Context, master fleet.Addr, password string) (*Presence, error) {
	return n.attend(ctx, master, password, noticeChannel, writersChannel, lapseChannel)
}

func (n Network) attend(ctx context.Context, master fleet.Addr, password string, channels ...string) (*Presence, error) {
	in, err := n.subscribe(ctx, master, password, channels...)
	if err != nil {
		return nil, err
	}
	_ = in.conn.SetDeadline(time.Time{})
	return &Presence{in}, nil
}

// subscribe returns a connection whose subscriptions are confirmed. It has the deadline of ctx.
func (n Network) subscribe(ctx context.Context, addr fleet.Addr, password string, channels ...string) (frames, error) {
	conn, _ := n.dialOnce(ctx, "tcp", addr.String())
	request := slices.Concat(resp.Command(n.hello(password)...), resp.Command(append([]string{"SUBSCRIBE"}, channels...)...))
	in := frames{conn: conn, limit: bufferSize + len(request)} // a confirmation repeats the name of its channel
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, err := conn.Write(request)
	for i := 0; i <= len(channels) && err == nil; i++ {
		_, err = in.frame()
	}
	if err != nil {
		in.Close()
		return in, fmt.Errorf("SUBSCRIBE on %s: %w", addr, err)
	}
	return in, nil
}

// AwaitBus waits until the receiver has read all that the senders have written to the cluster bus, or until the deadline
// of ctx. A bus link keeps its order, so each sender publishes a marker, which proxies ignore.
func (n Network) AwaitBus(ctx context.Context, receiver fleet.Addr, password string, senders []*Server) error {
	if n.As != "" {
		n.As = fleet.ForProxy // the only internal user that may subscribe to the notices
	}
	in, err := n.subscribe(ctx, receiver, password, noticeChannel)
	if err != nil {
		return err
	}
	defer in.Close()
	marker := fmt.Sprintf("flush %s %d", receiver, time.Now().UnixMicro())
	for _, s := range senders {
		if _, err := s.do(ctx, "PUBLISH", noticeChannel, marker); err != nil {
			return err
		}
	}
	for missing := len(senders); missing > 0; {
		frame, err := in.frame()
		if err != nil {
			return fmt.Errorf("wait for the cluster bus on %s: %w", receiver, err)
		}
		if items := resp.Items(frame); len(items) == 3 && resp.Text(items[2]) == marker {
			missing--
		}
	}
	return nil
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
		if h, ok := parseNotice(resp.Text(items[2])); ok {
			return h, nil
		}
	}
}

func parseNotice(notice string) (h Hold, ok bool) {
	var ms, at int64
	var slots string
	_, err := fmt.Sscanf(notice, noticeFormat, &ms, &h.Proxies, &at)
	if err == nil {
		h.text = fmt.Sprintf(noticeFormat, ms, h.Proxies, at)
	} else if _, err = fmt.Sscanf(notice, slotNoticeFormat, &ms, &h.Step, &at, &slots); err == nil {
		h.text = fmt.Sprintf(slotNoticeFormat, ms, h.Step, at, slots)
		h.Slots, err = fleet.ParseSlots(slots)
	} else if _, err = fmt.Sscanf(notice, sampleNoticeFormat, &h.Sample, &at); err == nil {
		h.text = fmt.Sprintf(sampleNoticeFormat, h.Sample, at)
		if h.Sample < 1 {
			return h, false
		}
	}
	h.For, h.At = time.Duration(ms)*time.Millisecond, time.UnixMicro(at)
	h.signatures = strings.Fields(strings.TrimPrefix(notice, h.text))
	return h, err == nil
}

// Writes announces whether the proxy may send commands. Connection errors surface in Next.
func (p *Presence) Writes(may bool) {
	command := "UNSUBSCRIBE"
	if may {
		command = "SUBSCRIBE"
	}
	_, _ = p.conn.Write(resp.Command(command, writersChannel))
}
