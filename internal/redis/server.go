package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/insync"
)

// Server is a client for one server. It is safe for concurrent use.
type Server struct {
	conn
	modules atomic.Pointer[processModules]
	notes   insync.NoteCache
}

// Dial prepares a client; the first call connects.
func Dial(addr fleet.Addr, password string) *Server {
	return DialTimeout(addr, password, DefaultTimeout)
}

// DialTimeout is like Dial with a custom connect, read and write timeout.
func DialTimeout(addr fleet.Addr, password string, timeout time.Duration) *Server {
	return &Server{conn: Network{}.dial(addr, password, timeout)}
}

// Server is like Dial but uses n.
func (n Network) Server(addr fleet.Addr, password string) *Server {
	return &Server{conn: n.dial(addr, password, n.timeout())}
}

// Role is a ROLE reply.
type Role struct {
	Role fleet.Role
	// Master is a replica's master.
	Master fleet.Addr
	// LinkState of a replica: "none", "connect", "connecting", "handshake",
	// "sync" or "connected".
	LinkState string
	// Offset is the replication offset; -1 on a replica that never synced.
	Offset int64
}

// Role sends ROLE, which also works while the dataset is loading.
func (s *Server) Role(ctx context.Context) (Role, error) {
	reply, err := s.do(ctx, "ROLE")
	if err != nil {
		return Role{}, err
	}
	list, _ := reply.([]any)
	role, ok := parseRole(list)
	if !ok {
		return Role{}, fmt.Errorf("ROLE on %s: unexpected reply %v", s.addr, reply)
	}
	return role, nil
}

func parseRole(list []any) (Role, bool) {
	if len(list) < 2 {
		return Role{}, false
	}
	switch text(list[0]) {
	case "master":
		return Role{Role: fleet.RoleMaster, Offset: number(list[1])}, true
	case "slave":
		if len(list) < 5 {
			return Role{}, false
		}
		return Role{
			Role:      fleet.RoleReplica,
			Master:    fleet.Addr{Host: fleet.Host(text(list[1])), Port: int(number(list[2]))},
			LinkState: text(list[3]),
			Offset:    number(list[4]),
		}, true
	}
	return Role{}, false
}

// ConfigGet reads directives in one round trip, omitting unknown ones. Do not log the result, which
// may contain secrets.
func (s *Server) ConfigGet(ctx context.Context, names ...string) (map[string]string, error) {
	if len(names) == 0 {
		return map[string]string{}, nil
	}
	commands := make([][]any, len(names))
	for i, name := range names {
		commands[i] = command("CONFIG", "GET", name)
	}
	replies, err := s.pipeline(ctx, commands...)
	if err != nil {
		return nil, err
	}
	values := make(map[string]string, len(names))
	for _, r := range replies {
		list, err := r.Slice()
		if err != nil {
			return nil, s.wrapError("CONFIG GET", err)
		}
		for i := 0; i+1 < len(list); i += 2 {
			values[text(list[i])] = text(list[i+1])
		}
	}
	return values, nil
}

// ConfigSet sets a directive until the next restart; ConfigRewrite persists it. Errors never
// include the value.
func (s *Server) ConfigSet(ctx context.Context, name, value string) error {
	err := s.client.Do(ctx, "CONFIG", "SET", name, value).Err()
	if err == nil {
		return nil
	}
	if value != "" && isReply(err) && strings.Contains(err.Error(), value) {
		return redactedError{fmt.Sprintf("CONFIG SET %s on %s was refused; the reply repeats the value and is not shown", name, s.addr), err}
	}
	return s.wrapError("CONFIG SET "+name, err)
}

// ConfigRewrite writes the live settings to redis.conf. An error here means that
// the next restart comes up in an old role (hazard S15).
func (s *Server) ConfigRewrite(ctx context.Context) error {
	_, err := s.do(ctx, "CONFIG", "REWRITE")
	return err
}

// Set writes a key; ErrReadOnly on a replica.
func (s *Server) Set(ctx context.Context, key, value string) error {
	_, err := s.do(ctx, "SET", key, value)
	return err
}

// Get reads a key; found is false when there is none.
func (s *Server) Get(ctx context.Context, key string) (value string, found bool, err error) {
	reply, err := s.do(ctx, "GET", key)
	if errors.Is(err, ErrMoved) {
		reply, err = s.getFromReplica(ctx, key)
	}
	if errors.Is(err, goredis.Nil) || errors.Is(err, ErrMoved) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	return text(reply), true, nil
}

// Del removes a key if it exists.
func (s *Server) Del(ctx context.Context, key string) error {
	_, err := s.do(ctx, "DEL", key)
	return err
}

// ReplicaOf sets the server's master, or promotes the server if master is zero. After bootstrap
// this is left to Sentinel (promise sentinel-owns-master).
func (s *Server) ReplicaOf(ctx context.Context, master fleet.Addr) error {
	host, port := any("NO"), any("ONE")
	if master != (fleet.Addr{}) {
		host, port = master.Host, master.Port
	}
	_, err := s.do(ctx, "REPLICAOF", host, port)
	return err
}

// Shutdown sends SHUTDOWN SAVE or NOSAVE and returns nil once the connection closes. A server that
// cannot save returns an error (hazard D2).
func (s *Server) Shutdown(ctx context.Context, nosave bool) error {
	mode := "SAVE"
	if nosave {
		mode = "NOSAVE"
	}
	err := s.client.Do(ctx, "SHUTDOWN", mode).Err()
	if errors.Is(err, io.EOF) || err == nil {
		return nil
	}
	return s.wrapError("SHUTDOWN", err)
}

// ClientID returns the connection's ID. An unchanged ID shows that it stayed open.
func (s *Server) ClientID(ctx context.Context) (string, error) {
	v, err := s.do(ctx, "CLIENT", "ID")
	if err != nil {
		return "", err
	}
	return fmt.Sprint(v), nil
}

// RewriteAOF starts a background AOF rewrite, unless one is running.
func (s *Server) RewriteAOF(ctx context.Context) error {
	err := s.doDespiteLink(ctx, "BGREWRITEAOF")
	if err != nil && strings.Contains(err.Error(), "already in progress") {
		return nil
	}
	return err
}

// OnlineReplicas counts the replicas in state online.
func (in *Info) OnlineReplicas() int {
	n := 0
	for _, r := range in.Replicas {
		if r.State == "online" {
			n++
		}
	}
	return n
}

// PauseWrites pauses all writes for d; reads continue. It can extend a pause but not shorten it.
// The offset in a later INFO covers all acknowledged writes.
//
// PUBLISH is paused too and blocks its connection, so a sentinel gets no replies after its hello. A
// pause as long as down-after thus marks the master down (hazard S13).
func (s *Server) PauseWrites(ctx context.Context, d time.Duration) error {
	_, err := s.do(ctx, "CLIENT", "PAUSE", d.Milliseconds(), "WRITE")
	return err
}

// Unpause ends any pause, and the paused commands run.
func (s *Server) Unpause(ctx context.Context) error {
	_, err := s.do(ctx, "CLIENT", "UNPAUSE")
	return err
}

// EndClients kills normal and Pub/Sub connections, as Sentinel does on demotion, so clients look up
// the master again. Only replicas and the calling connection remain.
func (s *Server) EndClients(ctx context.Context) error {
	if _, err := s.do(ctx, "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"); err != nil {
		return err
	}
	_, err := s.do(ctx, "CLIENT", "KILL", "TYPE", "pubsub", "SKIPME", "yes")
	return err
}
