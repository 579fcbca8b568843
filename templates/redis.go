package templates

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Node contains the node-specific inputs of an instance's configuration.
type Node struct {
	// Bind lists the listen addresses.
	Bind []string
	// Dir is the absolute path of the instance's own directory (hazard D8).
	Dir string
	// Password is the plaintext group password.
	Password string
	// PidFile and LogFile are optional. Without LogFile, the instance logs to stdout.
	PidFile, LogFile string
	// Socket is the path of the Unix socket, if the spec enables it. Empty means redis.sock in Dir.
	Socket string
	// Version is the installed engine version. Nil means the oldest supported.
	Version *semver.Version
}

// RedisData is the input of the redis.conf template.
type RedisData struct {
	Node
	Group, GroupID string
	Engine         string
	Topology       fleet.Topology
	// Addr is the announced address. The server also listens on its port.
	Addr fleet.Addr
	// MasterAuth is the replication password. It equals Password except during a rotation (hazard
	// S9).
	MasterAuth string
	// ReplicaOf applies only to the first start. It is nil on the initial master.
	ReplicaOf *fleet.Addr
	// ReplicaPriority is 0 for a server that must not be promoted yet (S19).
	ReplicaPriority int
	// Config contains the spec's directives. Each value becomes one line.
	Config fleet.Directives
	// Cluster is set for cluster instances.
	Cluster *fleet.ClusterGoal
}

// LazyFreeing returns the directives that free memory in the background.
func (RedisData) LazyFreeing() []string {
	return []string{"lazyfree-lazy-eviction", "lazyfree-lazy-expire", "lazyfree-lazy-server-del", "lazyfree-lazy-user-del",
		"lazyfree-lazy-user-flush", "replica-lazy-flush"}
}

// DefaultReplicaPriority is the engine's own default.
const DefaultReplicaPriority = 100

// NewRedisData builds the template data from a goal. replicaOf is the master for the first start,
// or nil for the initial master.
func NewRedisData(g fleet.InstanceGoal, n Node, replicaOf *fleet.Addr) RedisData {
	return RedisData{
		Node: n, Group: g.Group, GroupID: g.GroupID, Engine: g.Engine, Topology: g.Topology,
		Addr: g.Addr, MasterAuth: n.Password, ReplicaOf: replicaOf,
		ReplicaPriority: DefaultReplicaPriority, Config: g.Config.WithModules(nil), Cluster: g.Cluster,
	}
}

// String describes d without its passwords (promise secrets-stay-secret).
func (d RedisData) String() string { return "redis.conf of " + d.Group + " at " + d.Addr.String() }

// GoString keeps the passwords out of %#v.
func (d RedisData) GoString() string { return d.String() }

// Since reports whether the engine has the features of a Redis version such as "7.0". Valkey counts
// as Redis 7.2.4.
func (d RedisData) Since(version string) bool { return since(d.Engine, d.Version, version) }

func since(engine string, have *semver.Version, version string) bool {
	want, err := semver.NewVersion(version)
	if err != nil {
		return false
	}
	if engine == fleet.EngineValkey {
		return want.Compare(semver.New(7, 2, 4, "", "")) <= 0
	}
	return have != nil && have.Compare(want) >= 0
}

func (d RedisData) check() error {
	if !slices.Contains(fleet.Topologies(), string(d.Topology)) {
		return fmt.Errorf("unknown topology %q", d.Topology)
	}
	if d.MasterAuth == "" {
		return errors.New("no masterauth is set: every server of a group needs it (hazard S9)")
	}
	if err := checkCommon(d.Addr, d.Node); err != nil {
		return err
	}
	_, err := d.Settings()
	return err
}

// checkCommon rejects data that would leave an instance unprotected or unreachable.
func checkCommon(addr fleet.Addr, n Node) error {
	switch {
	case n.Password == "":
		return errors.New("no password is set: every instance needs one (hazards S9, E4)")
	case addr.Host == "" || addr.Port < 1 || addr.Port > 65535:
		return fmt.Errorf("the address to announce, %q, needs a host and a valid port (hazard S11)", addr)
	case len(n.Bind) == 0:
		return errors.New("no address to bind to is set: the instance would listen on all addresses (hazard E4)")
	case n.Dir == "" || n.Dir[0] != '/':
		return fmt.Errorf("the instance directory %q is not an absolute path", n.Dir)
	}
	return nil
}

// wants returns the directives that the rendered redis.conf must contain.
func (d RedisData) wants() []want {
	wants := append(wantsCommon(d.Addr.Port, d.Node),
		one("masterauth", d.MasterAuth),
		one("replica-announce-ip", d.Addr.Host),
		one("replica-announce-port", strconv.Itoa(d.Addr.Port)),
		one("replica-read-only", "yes"),
		one("replica-priority", strconv.Itoa(d.ReplicaPriority)),
		one("dbfilename", "dump.rdb"),
	)
	role := want{name: "replicaof"}
	if d.ReplicaOf != nil {
		role.lines = [][]string{{d.ReplicaOf.Host, strconv.Itoa(d.ReplicaOf.Port)}}
	}
	wants = append(append(wants, role), d.clusterWants()...)
	settings, _ := d.settings() // already validated
	for _, s := range settings {
		wants = append(wants, want(s))
	}
	return wants
}

// wantsCommon returns the directives required in both redis.conf and sentinel.conf.
func wantsCommon(port int, n Node) []want {
	wants := []want{
		one("bind", n.Bind...),
		one("port", strconv.Itoa(port)),
		one("protected-mode", "yes"),
		one("requirepass", n.Password),
		one("dir", n.Dir),
		one("daemonize", "no"),
		one("supervised", "auto"),
		one("logfile", n.LogFile),
	}
	pidfile := want{name: "pidfile"}
	if n.PidFile != "" {
		pidfile.lines = [][]string{{n.PidFile}}
	}
	return append(wants, pidfile)
}
