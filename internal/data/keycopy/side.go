package keycopy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// Errors for use with errors.Is.
var (
	// ErrChanged means that a server is unreachable, or that its role or slots changed since Open.
	// Copied keys may be lost: rediscover the servers and copy everything again.
	ErrChanged = errors.New("a master or its slots changed")
	// ErrNewer means that the target's engine cannot read the source's format.
	ErrNewer = errors.New("unsupported data format")
	// ErrClaimed is returned by Claim.
	ErrClaimed = errors.New("another restore or import into this group is in progress")
)

// Server holds a server's address and credentials.
type Server struct {
	// Addr is host:port, or the path of a unix socket.
	Addr           string
	User, Password string
	// Dialer, if set, opens TCP connections, for example with TLS.
	Dialer redis.Dialer
	// Name, if set, replaces Addr in errors.
	Name string
}

// String returns the name or address, without credentials.
func (s Server) String() string { return cmp.Or(s.Name, s.Addr) }

// Shard describes a server and the slots it serves.
type Shard struct {
	// Master is the server to read or write. In a source, it may be a replica.
	Master Server
	// Replicas lists the servers that AwaitReplicas waits for.
	Replicas []Server
	// Slots is empty if the shard holds all keys.
	Slots fleet.Slots
	// Static promises that no client changes the keys.
	Static bool
	// noTouch and maxReply set the link's fields.
	noTouch  bool
	maxReply int64
}

// Key identifies a key by database and binary-safe name.
type Key struct {
	DB   int    `json:"db"`
	Name string `json:"name"`
}

// MarshalJSON keeps the bytes of a name that is not UTF-8.
func (k Key) MarshalJSON() ([]byte, error) {
	type fields Key
	k.Name = escape.KeyName(k.Name)
	return json.Marshal(fields(k))
}

// String returns the key quoted and truncated for display.
func (k Key) String() string {
	text := strconv.Quote(k.Name)
	if len(k.Name) > 80 {
		text = strconv.Quote(k.Name[:80]) + "…"
	}
	if k.DB != 0 {
		text += fmt.Sprintf(" in database %d", k.DB)
	}
	return text
}

// Side is the source or target of a copy. It is safe for concurrent use.
type Side struct {
	// sizes is set by the first check of a target. Checks must not run concurrently.
	sizes  *sizeCheck
	shards []*shard
	bySlot [fleet.SlotCount]*shard
	stop   func() bool
	// snapshot has further keys of a source, or is nil.
	snapshot *Snapshot
	// selection is set by Select.
	selection Selection
	// chosen is set by SetChosenLimit. raiseTo is the limit that the last memory check relied on, or 0.
	chosen  *shards.ChosenLimit
	raiseTo int64
}

type shard struct {
	*link
	replicas []*link
	slots    fleet.Slots
	// began is the INFO reply at Open.
	began info
	// absolute is true if PEXPIRETIME is available.
	absolute bool
	static   bool
	// standby is set if the server may be a replica of another site.
	standby bool
	pace    throttle
	// refusesMGET is set after the first error reply to it, and lacksFieldExpiry once HPEXPIRETIME was unknown.
	refusesMGET, lacksFieldExpiry atomic.Bool
	// mayHaveExpiries is set once INFO has shown one, or if its counts cannot be trusted.
	mayHaveExpiries atomic.Bool
	// evicted is evicted_keys at Open or the last Clear.
	evicted atomic.Int64
	// converts holds the shards of the source whose payloads are relabeled for this server. CheckLive fills it.
	converts map[*shard]bool
	crc      *crc64.Table
	// capacity limits the bytes being read from all shards of the side.
	capacity *semaphore.Weighted
}

// Open connects to the shards and records their initial state. Canceling ctx closes the side and
// interrupts pending calls.
func Open(ctx context.Context, shards ...Shard) (*Side, error) {
	s, crc, capacity := &Side{}, rdb.NewCRCTable(), semaphore.NewWeighted(workers*batchBytes)
	for _, given := range shards {
		sh := &shard{link: newLink(given.Master), slots: given.Slots, converts: map[*shard]bool{}, crc: crc, capacity: capacity}
		sh.static, sh.noTouch, sh.maxReply = given.Static, given.noTouch, given.maxReply
		if len(sh.slots) == 0 {
			sh.slots = fleet.AllSlots()
		}
		for slot := range sh.slots.All() {
			s.bySlot[slot] = sh
		}
		for _, r := range given.Replicas {
			sh.replicas = append(sh.replicas, newLink(r))
		}
		s.shards = append(s.shards, sh)
	}
	s.stop = context.AfterFunc(ctx, s.closeLinks)
	err := s.each(ctx, func(ctx context.Context, sh *shard) (err error) {
		if sh.began, err = sh.info(ctx); err != nil {
			return err
		}
		sh.evicted.Store(sh.began.number("evicted_keys"))
		sh.initThrottle(ctx)
		replies, err := sh.pipeline(ctx, 0, command{"PEXPIRETIME", sh.ownKey("probe")})
		if err != nil {
			return err
		}
		sh.absolute = replies[0].Err() == nil
		return nil
	})
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close closes all connections.
func (s *Side) Close() {
	s.stop()
	s.closeLinks()
}

func (s *Side) closeLinks() {
	for _, sh := range s.shards {
		sh.close()
		for _, r := range sh.replicas {
			r.close()
		}
	}
}

// onlyShard returns the shard that serves all keys, or nil.
func (s *Side) onlyShard() *shard {
	if len(s.shards) == 1 && s.shards[0].slots[0] == (fleet.AllSlots())[0] {
		return s.shards[0]
	}
	return nil
}

// shardOf returns the shard that serves a key, or nil.
func (s *Side) shardOf(name string) *shard {
	if sh := s.onlyShard(); sh != nil {
		return sh
	}
	return s.bySlot[fleet.SlotOf(name)]
}

func (s *Side) each(ctx context.Context, do func(context.Context, *shard) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, sh := range s.shards {
		g.Go(func() error { return do(ctx, sh) })
	}
	return g.Wait()
}

// ownPrefix is the prefix of this package's internal keys.
const ownPrefix = "redfleet:copy:"

// IsOwnKey reports whether name is one of this package's keys or a new group's probe key
// (fleet.ProbeKey). These are neither copied nor compared.
func IsOwnKey(name string) bool {
	return strings.HasPrefix(name, ownPrefix) || strings.HasPrefix(name, "redfleet:{") && strings.HasSuffix(name, "}:probe")
}

// Own returns the number of redfleet's internal keys, which Count includes.
func (s *Side) Own(ctx context.Context) (n int64, _ error) {
	for _, sh := range s.shards {
		names := sh.client(0).Scan(ctx, 0, "redfleet:*", 4*batchKeys).Iterator()
		for name := range names.Vals(ctx) {
			if IsOwnKey(name) {
				n++
			}
		}
		if err := names.Err(); err != nil {
			return 0, sh.wrapError(ctx, "SCAN", err)
		}
	}
	return n, nil
}

// ownKey returns an internal key name that hashes to this shard.
func (sh *shard) ownKey(what string) string {
	for n := 0; ; n++ {
		if name := fmt.Sprintf("%s{%d}:%s", ownPrefix, n, what); sh.slots.Has(fleet.SlotOf(name)) {
			return name
		}
	}
}

// Count holds key counts from INFO. They include expired keys not yet removed.
type Count struct {
	Keys int64
	// Expiring counts keys with an expiry.
	Expiring int64
	// Databases holds the key count of each non-empty database.
	Databases map[int]int64
}

func (c *Count) add(more Count) {
	c.Keys, c.Expiring = c.Keys+more.Keys, c.Expiring+more.Expiring
	for db, keys := range more.Databases {
		c.Databases[db] += keys
	}
}

// Count sums the key counts of the side's masters and snapshot.
func (s *Side) Count(ctx context.Context) (Count, error) {
	total := Count{Databases: map[int]int64{}}
	if s.snapshot != nil {
		total.add(s.snapshot.count)
	}
	for _, sh := range s.shards {
		i, err := sh.info(ctx)
		if err != nil {
			return Count{}, err
		}
		total.add(i.count())
	}
	return total, nil
}

// Engines returns the masters' distinct engines, such as "redis 7.0.15".
func (s *Side) Engines() []string {
	var all []string
	for _, sh := range s.shards {
		all = append(all, sh.began.engine())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// OpenGroup connects to a group's current masters. It returns shards.ErrUnsettled during a
// failover.
func OpenGroup(ctx context.Context, servers shards.Servers) (*Side, error) {
	found, err := servers.Find(ctx)
	if err != nil {
		return nil, err
	}
	return OpenShards(ctx, found, loginOf(servers))
}

// OpenShards connects to the given shards with the credentials in login.
func OpenShards(ctx context.Context, found []shards.Shard, login Server) (*Side, error) {
	all := make([]Shard, len(found))
	for i, sh := range found {
		all[i] = withLogin(sh, login)
	}
	return Open(ctx, all...)
}

// ShardOf returns a shard of a group, with the group's credentials.
func ShardOf(servers shards.Servers, found shards.Shard) Shard {
	return withLogin(found, loginOf(servers))
}

func loginOf(servers shards.Servers) Server {
	user, password := servers.Network.NamedLogin(servers.Password)
	return Server{User: user, Password: password, Dialer: servers.Network.Dialer}
}

func withLogin(found shards.Shard, login Server) Shard {
	at := func(addr fleet.Addr) Server {
		login.Addr = addr.String()
		return login
	}
	sh := Shard{Master: at(found.Master), Slots: found.Slots}
	for _, r := range found.Replicas {
		sh.Replicas = append(sh.Replicas, at(r))
	}
	return sh
}
