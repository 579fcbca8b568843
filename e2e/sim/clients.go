package sim

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// clientHost is the address of clients and operators.
const clientHost = "10.0.0.99"

// clients write to group main. They query a sentinel for the master, set a key, and briefly wait for the replicas.
type clients struct {
	w      *World
	logins logins

	mu       sync.Mutex
	password string
	master   fleet.Addr
	more     bool
}

// run writes until ctx is done.
func (c *clients) run(ctx context.Context) {
	for n := 1; ctx.Err() == nil; n++ {
		pause(ctx, c.w.random.between(300*time.Millisecond, 700*time.Millisecond, "client", strconv.Itoa(n)))
		if c.w.schedule.has(CrashAfterReturn) { // runs for an hour, and each poll of the ledger visits every write
			pause(ctx, 30*time.Second)
		}
		if c.secret() == "" {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, time.Second)
		master, err := c.queryMaster(limited, c.w.nodes[n%len(c.w.nodes)].host)
		if err == nil {
			err = c.write(limited, master, n)
		}
		cancel()
		if err != nil {
			c.w.trace("client", "%d: %v", n, err)
		}
	}
}

// secret returns the group password known to the operator.
func (c *clients) secret() string {
	if current := c.logins.newest().Shown; !current.IsZero() {
		return current.Reveal()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.password == "" {
		c.password = c.w.password("redis-main-6379")
	}
	return c.password
}

// password reads an instance's password from the first node that has its redis.conf.
func (w *World) password(instance fleet.InstanceID) string {
	for _, n := range w.nodes {
		b, err := safefile.Read(filepath.Join(n.instanceDir(instance), "redis.conf"))
		if err != nil {
			continue
		}
		if f, err := redisconf.Parse(b); err == nil {
			if lines := f.Get("requirepass"); len(lines) == 1 {
				return lines[0][0]
			}
		}
	}
	return ""
}

func (c *clients) queryMaster(ctx context.Context, host string) (fleet.Addr, error) {
	replies, err := c.sendCommands(ctx, net.JoinHostPort(host, "26379"), "SENTINEL GET-MASTER-ADDR-BY-NAME main")
	if err != nil {
		return fleet.Addr{}, err
	}
	list, _ := replies[0].([]string)
	if len(list) != 2 {
		return fleet.Addr{}, fmt.Errorf("no master: %v", replies[0])
	}
	port, err := strconv.Atoi(list[1])
	a := fleet.Addr{Host: list[0], Port: port}
	c.mu.Lock()
	c.master = a
	c.mu.Unlock()
	return a, err
}

func (c *clients) write(ctx context.Context, master fleet.Addr, n int) error {
	key := fmt.Sprintf("k%d", n)
	c.w.ledger.begin(key)
	replies, err := c.sendCommands(ctx, master.String(), "SET "+key+" v", "WAIT "+strconv.Itoa(len(c.w.members())-1)+" 100")
	c.w.ledger.end(key, len(replies) > 0 && replies[0] == "OK")
	c.w.ledger.poll()
	if err == nil && replies[0] != "OK" {
		return fmt.Errorf("SET on %s: %v", master, replies[0])
	}
	return err
}

// sendCommands sends commands on a new connection. With an error, it returns the replies that came before it.
func (c *clients) sendCommands(ctx context.Context, addr string, commands ...string) ([]any, error) {
	conn, err := c.w.redis.DialTrusted(ctx, clientHost, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(deadline)
	}
	var b strings.Builder
	for _, line := range append([]string{"AUTH " + c.secret()}, commands...) {
		words := strings.Fields(line)
		fmt.Fprintf(&b, "*%d\r\n", len(words))
		for _, w := range words {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
		}
	}
	if _, err := io.WriteString(conn, b.String()); err != nil {
		return nil, err
	}
	r := bufio.NewReader(conn)
	var out []any
	for range len(commands) + 1 {
		v, err := reply(r)
		if err != nil {
			return out[min(1, len(out)):], err
		}
		out = append(out, v)
	}
	return out[1:], nil
}

// reply reads one RESP2 reply as a string or []string.
func reply(r *bufio.Reader) (any, error) {
	line, err := r.ReadString('\n')
	if err != nil || len(line) < 3 {
		return nil, fmt.Errorf("the connection broke: %w", err)
	}
	line = strings.TrimSpace(line)
	switch line[0] {
	case '$':
		n, err := strconv.Atoi(line[1:])
		if err != nil || n < 0 {
			return "", err
		}
		buf := make([]byte, n+2)
		if _, err := io.ReadFull(r, buf); err != nil {
			return nil, err
		}
		return string(buf[:n]), nil
	case '*':
		n, err := strconv.Atoi(line[1:])
		var list []string
		for i := 0; err == nil && i < n; i++ {
			var item any
			item, err = reply(r)
			text, _ := item.(string)
			list = append(list, text)
		}
		return list, err
	default:
		return line[1:], nil
	}
}

// apply writes the spec, as `redfleet apply` does.
func (c *clients) apply(kind Kind) {
	c.mu.Lock()
	c.more = c.more || kind == ApplyMore
	more := c.more
	c.mu.Unlock()
	rec := fleet.SpecRecord{Format: fleet.Format, Spec: c.w.sameMembers(specOf(c.w.schedule, more))}
	b, err := records.Encode(rec)
	if err != nil {
		c.w.fail("simulation", "%v", err)
		return
	}
	c.w.consul.request("PUT", "/v1/kv/"+fleet.KeysOf(fleetName).Spec(), b)
}

// specOf returns the spec that the operator applies.
func specOf(s Schedule, more bool) fleet.Spec {
	if s.Cluster > 0 {
		return s.clusterSpec()
	}
	var nodes []string
	for i := range max(nodeCount, s.Synchronous) {
		nodes = append(nodes, fmt.Sprintf("n%d", i+1))
	}
	group := func(name string, port int) fleet.GroupSpec {
		g := fleet.GroupSpec{Name: name, Nodes: nodes, Port: port}
		g.Sentinel.Port, g.Sentinel.DownAfter = port+20000, fleet.Duration(2*time.Second)
		if s.Evidence {
			g.Sentinel.DownAfter = fleet.Duration(5 * time.Second)
		}
		g.Sentinel.FailoverTimeout, g.Sentinel.LostAfter = fleet.Duration(20*time.Second), fleet.Duration(s.LostAfter)
		g.Config = s.persistence()
		if s.Synchronous > 0 { // the level sets appendonly
			g.Durability, g.Config = s.firstLevel(), fleet.Directives{"timeout": {"0"}}
		}
		return g
	}
	spec := fleet.Spec{Groups: []fleet.GroupSpec{group("main", 6379)}}
	spec.Fleet.Name, spec.Groups[0].PreferredMaster = fleetName, s.preferredMaster()
	if more {
		spec.Groups = append(spec.Groups, group("more", 6380))
	}
	if s.Overlap.includes(adoptAction) { // a fleet without any group has no records to restore or recover
		spec.Groups = []fleet.GroupSpec{group("more", 6380)}
	}
	return spec.WithDefaults()
}
