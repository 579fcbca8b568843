package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

// SentinelClient is a client for one sentinel. It is safe for concurrent use.
type SentinelClient struct{ conn }

// DialSentinel prepares a client; the first call connects.
func DialSentinel(addr fleet.Addr, password string) *SentinelClient {
	return DialSentinelTimeout(addr, password, DefaultTimeout)
}

// DialSentinelTimeout is like DialSentinel with a custom connect, read and write timeout.
func DialSentinelTimeout(addr fleet.Addr, password string, timeout time.Duration) *SentinelClient {
	return &SentinelClient{Network{}.dial(addr, password, timeout)}
}

// Sentinel is like DialSentinel but uses n.
func (n Network) Sentinel(addr fleet.Addr, password string) *SentinelClient {
	n.Admin = "" // the default user of a sentinel is never restricted
	return &SentinelClient{n.dial(addr, password, n.timeout())}
}

// Master returns the sentinel's entry for a master, or ErrNoMaster.
func (s *SentinelClient) Master(ctx context.Context, master string) (Instance, error) {
	reply, err := s.do(ctx, "SENTINEL", "MASTER", master)
	if err != nil {
		return Instance{}, err
	}
	list, _ := reply.([]any)
	return parseInstance(list), nil
}

// Replicas returns the replicas that the sentinel knows.
func (s *SentinelClient) Replicas(ctx context.Context, master string) ([]Instance, error) {
	items, err := s.list(ctx, "REPLICAS", master)
	return parseReplicas(items), err
}

// Sentinels returns the sentinel's known peers.
func (s *SentinelClient) Sentinels(ctx context.Context, master string) ([]Instance, error) {
	items, err := s.list(ctx, "SENTINELS", master)
	return parseInstances(items), err
}

func (s *SentinelClient) list(ctx context.Context, kind, master string) ([]any, error) {
	reply, err := s.do(ctx, "SENTINEL", kind, master)
	items, _ := reply.([]any)
	return items, err
}

// GetMasterAddr returns the master address given to clients, or ErrNoMaster.
func (s *SentinelClient) GetMasterAddr(ctx context.Context, master string) (fleet.Addr, error) {
	reply, err := s.do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", master)
	if errors.Is(err, goredis.Nil) {
		return fleet.Addr{}, fmt.Errorf("SENTINEL GET-MASTER-ADDR-BY-NAME on %s: %w: %q", s.addr, ErrNoMaster, master)
	}
	if err != nil {
		return fleet.Addr{}, err
	}
	list, _ := reply.([]any)
	return parseAddr(list), nil
}

// MasterAndEntry is like GetMasterAddr and Master in one round trip. The entry is zero if the user may not read it.
func (s *SentinelClient) MasterAndEntry(ctx context.Context, master string) (fleet.Addr, Instance, error) {
	replies, err := s.pipeline(ctx, command("SENTINEL", "MASTER", master), command("SENTINEL", "GET-MASTER-ADDR-BY-NAME", master))
	if err != nil {
		return fleet.Addr{}, Instance{}, err
	}
	entry, _ := replies[0].Slice()
	list, err := replies[1].Slice()
	if err != nil { // repeat the query for its usual error
		addr, err := s.GetMasterAddr(ctx, master)
		return addr, Instance{}, err
	}
	return parseAddr(list), parseInstance(entry), nil
}

// Failover makes this sentinel promote a replica without a vote or quorum. Never retry on another
// sentinel, which can create two masters (hazard S18). ErrInProgress and ErrNoGoodReplica mean the
// request was rejected.
func (s *SentinelClient) Failover(ctx context.Context, master string) error {
	_, err := s.do(ctx, "SENTINEL", "FAILOVER", master)
	return err
}

// SetQuorum sets the quorum on this sentinel only (hazard S7). It persists in sentinel.conf.
func (s *SentinelClient) SetQuorum(ctx context.Context, master string, quorum int) error {
	_, err := s.do(ctx, "SENTINEL", "SET", master, "quorum", strconv.Itoa(quorum))
	return err
}

// SetMonitor is like SetQuorum for all changeable monitor options, and verifies the result.
func (s *SentinelClient) SetMonitor(ctx context.Context, m fleet.Monitor) error {
	downAfter := m.DownAfter.Std().Milliseconds()
	_, err := s.do(ctx, "SENTINEL", "SET", m.MasterName, "quorum", m.Quorum, "down-after-milliseconds", downAfter,
		"failover-timeout", m.FailoverTimeout.Std().Milliseconds(), "parallel-syncs", m.ParallelSyncs)
	if err != nil {
		return err
	}
	_, err = s.do(ctx, "SENTINEL", "SET", m.MasterName, "master-reboot-down-after-period", downAfter) // hazard S8
	if err != nil && !strings.Contains(err.Error(), "Unknown option") {                               // before Redis 7.0
		return err
	}
	is, err := s.Master(ctx, m.MasterName)
	applied := is.Quorum == m.Quorum && is.DownAfter == m.DownAfter.Std() &&
		is.FailoverTimeout == m.FailoverTimeout.Std() && is.ParallelSyncs == m.ParallelSyncs
	if err == nil && !applied {
		err = fmt.Errorf("SENTINEL SET on %s: it replied OK, but has quorum %d, down-after %s, failover-timeout %s and parallel-syncs %d",
			s.addr, is.Quorum, is.DownAfter, is.FailoverTimeout, is.ParallelSyncs)
	}
	return err
}

// Reset makes the sentinel forget a master's replicas and sentinels. It rediscovers replicas with
// the next INFO, within 10 s, and sentinels with their next hello. Until then it cannot promote,
// and a running failover is lost, so reset one sentinel at a time in a healthy group (hazard S5).
// It returns ErrNoMaster for an unknown name.
func (s *SentinelClient) Reset(ctx context.Context, master string) error {
	reply, err := s.do(ctx, "SENTINEL", "RESET", globEscaper.Replace(master))
	if err == nil && number(reply) == 0 {
		err = fmt.Errorf("SENTINEL RESET on %s: %w: %q", s.addr, ErrNoMaster, master)
	}
	return err
}

// globEscaper escapes a name for RESET, which takes a pattern.
var globEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, "]", `\]`)

// Hello is Sentinel's peer discovery message.
type Hello struct {
	// Addr and MyID identify the announced sentinel.
	Addr fleet.Addr
	MyID string
	// CurrentEpoch and ConfigEpoch must not exceed that sentinel's real epochs, because the
	// receiver adopts higher values. Zero has no effect.
	CurrentEpoch uint64
	MasterName   string
	Master       fleet.Addr
	ConfigEpoch  uint64
}

// helloChannel is SENTINEL_HELLO_CHANNEL in sentinel.c. A sentinel treats a direct PUBLISH to it
// like a hello relayed by a master.
const helloChannel = "__sentinel__:hello"

// payload returns
// "ip,port,runid,current_epoch,master_name,master_ip,master_port,master_config_epoch" (sentinel.c,
// sentinelProcessHelloMessage).
func (h Hello) payload() string {
	return fmt.Sprintf("%s,%d,%s,%d,%s,%s,%d,%d", h.Addr.Host, h.Addr.Port, h.MyID, h.CurrentEpoch,
		h.MasterName, h.Master.Host, h.Master.Port, h.ConfigEpoch)
}

// Hello announces a peer to this sentinel immediately, instead of up to 2 s later through the
// master (hazard S1).
func (s *SentinelClient) Hello(ctx context.Context, h Hello) error {
	payload := h.payload()
	if strings.Count(payload, ",") != 7 {
		return fmt.Errorf("hello from sentinel %s to %s: a name or address contains a comma", h.Addr, s.addr)
	}
	_, err := s.do(ctx, "PUBLISH", helloChannel, payload)
	return err
}

// parseAddr reads a pair of host and port.
func parseAddr(list []any) fleet.Addr {
	if len(list) != 2 {
		return fleet.Addr{}
	}
	return fleet.Addr{Host: fleet.Host(text(list[0])), Port: int(number(list[1]))}
}

// SetOption sets a master option on this sentinel only (hazard S7). It persists in sentinel.conf.
func (s *SentinelClient) SetOption(ctx context.Context, master, name, value string) error {
	_, err := s.do(ctx, "SENTINEL", "SET", master, name, value)
	return err
}

// PollSoon makes the sentinel read the INFO of its servers within about a second, instead of ten. It shortens the
// interval for a moment, which needs Redis 7 and does not outlast the process.
func (s *SentinelClient) PollSoon(ctx context.Context) error {
	const usual, twoTicks = 10 * time.Second, 200 * time.Millisecond
	set := func(ctx context.Context, interval time.Duration) error {
		_, err := s.do(ctx, "SENTINEL", "DEBUG", "info-period", interval.Milliseconds())
		return err
	}
	// A sentinel promotes no replica whose INFO is older than three intervals, so each exceeds a third of the one before.
	const first, second = 3500 * time.Millisecond, 1200 * time.Millisecond
	err := set(ctx, first)
	if ErrorReply(err) != "" {
		return err
	}
	if err == nil && ctxtime.Sleep(ctx, twoTicks) == nil {
		if err = set(ctx, second); err == nil {
			_ = ctxtime.Sleep(ctx, second)
		}
	}
	return errors.Join(err, set(context.WithoutCancel(ctx), usual))
}

// Vote returns the sentinel's last leader vote for a master, and its epoch. After SENTINEL
// FAILOVER, a sentinel votes for itself before choosing a replica (sentinel.c,
// sentinelFailoverWaitStart). This is the only way to learn that epoch before the promotion.
//
// Vote has no side effects: it passes epoch 0, and a sentinel votes only in a higher epoch than
// before.
func (s *SentinelClient) Vote(ctx context.Context, master fleet.Addr) (id string, epoch uint64, err error) {
	reply, err := s.do(ctx, "SENTINEL", "IS-MASTER-DOWN-BY-ADDR", master.Host, master.Port, 0, "nobody")
	if err != nil {
		return "", 0, err
	}
	list, _ := reply.([]any)
	if len(list) != 3 {
		return "", 0, errors.New("SENTINEL IS-MASTER-DOWN-BY-ADDR on " + s.addr.String() + ": unexpected reply")
	}
	return text(list[1]), uint64(max(0, number(list[2]))), nil
}

// SendHello sends a hello on a dedicated connection that is reset on close, because a hello with an
// epoch must not arrive late.
func (n Network) SendHello(ctx context.Context, addr fleet.Addr, password string, h Hello) error {
	s := n.resetting().Sentinel(addr, password)
	defer func() { _ = s.Close() }()
	return s.Hello(ctx, h)
}

// subscriberName is the client name of an agent's Sentinel subscription.
const subscriberName = "redfleet-events"

// SubscribeSentinel subscribes to the Sentinel events named in words and calls handle for each, until ctx is done
// or the connection closes. It sends no pings.
func (n Network) SubscribeSentinel(ctx context.Context, sentinel fleet.Addr, password string, words []string, handle func(word, text string)) error {
	soon, cancel := context.WithTimeout(ctx, n.timeout())
	defer cancel()
	conn, _ := n.dialOnce(soon, "tcp", sentinel.String())
	in := frames{conn: conn, limit: bufferSize}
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
			handle(resp.Text(items[1]), resp.Text(items[2]))
		}
	}
	return fmt.Errorf("SUBSCRIBE on %s: %w", sentinel, err)
}
