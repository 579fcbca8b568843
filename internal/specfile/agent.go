package specfile

import (
	"cmp"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// The defaults of an agent's file.
const (
	defaultConsul    = "127.0.0.1:8500"
	defaultKeyFile   = "/etc/redfleet/fleet.key"
	defaultDataDir   = "/var/lib/redfleet"
	defaultPriority  = 100
	maxPriority      = 1000
	defaultUser      = "redfleet"
	defaultLogLevel  = "info"
	defaultLogFormat = "text"
)

// ReadAgent reads an agent's file. The result has its defaults filled in and is
// valid; the error is as ReadSpec's. Whether the fleet's key can be used is for
// the reader of the key to say, since it knows what a key looks like.
func ReadAgent(path string) (AgentConfig, error) {
	var c AgentConfig
	f, err := read(path, &c)
	if err != nil {
		return AgentConfig{}, err
	}
	c = c.WithDefaults()
	if err := f.verdict(c.problems()); err != nil {
		return AgentConfig{}, err
	}
	c.Bind = distinct(c.Bind)
	return c, nil
}

// distinct leaves out what is there already: no server starts that is to listen on an
// address twice.
func distinct(addresses []string) []string {
	var out []string
	for _, a := range addresses {
		if !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// WithDefaults fills in all that the file left out.
func (c AgentConfig) WithDefaults() AgentConfig {
	c.Consul = c.Consul.withDefaults()
	c = c.inOneForm()
	if _, err := netip.ParseAddr(c.Address); err == nil { // else nothing follows from it
		if c.Bind == nil { // an empty list is somebody's mistake
			c.Bind = []string{c.Address}
		}
		setDefault(&c.HTTP, net.JoinHostPort(ListenHost(c.Address, c.Bind), strconv.Itoa(fleet.AgentPort)))
	}
	if c.Priority == 0 {
		c.Priority = defaultPriority
	}
	setDefault(&c.KeyFile, defaultKeyFile)
	setDefault(&c.DataDir, defaultDataDir)
	setDefault(&c.StateDir, filepath.Join(c.DataDir, "state"))
	setDefault(&c.Supervisor, SupervisorSystemd)
	setDefault(&c.User, defaultUser)
	setDefault(&c.InstanceLog, LogJournal)
	setDefault(&c.LogLevel, defaultLogLevel)
	setDefault(&c.LogFormat, defaultLogFormat)
	return c
}

// ListenHost returns the local address that corresponds to a node's or proxy's address. That is the address itself,
// unless bind does not cover it, as behind a 1:1 NAT: then it is the first entry of bind that is not a loopback address.
func ListenHost(address string, bind []string) string {
	local := ""
	for _, host := range bind {
		switch ip, err := netip.ParseAddr(host); {
		case fleet.Host(host) == fleet.Host(address), ip.IsUnspecified():
			return address
		case err == nil && !ip.IsLoopback():
			local = cmp.Or(local, host)
		}
	}
	return cmp.Or(local, address)
}

// inOneForm gives each address and name the form that Redis and Sentinel give them too.
func (c AgentConfig) inOneForm() AgentConfig {
	c.Address, c.AnnounceHostname = fleet.Host(c.Address), fleet.Host(c.AnnounceHostname)
	c.Bind = slices.Clone(c.Bind)
	for i, a := range c.Bind {
		c.Bind[i] = fleet.Host(a)
	}
	if host, port, err := net.SplitHostPort(c.HTTP); err == nil {
		c.HTTP = net.JoinHostPort(fleet.Host(host), port)
	}
	return c
}

func setDefault(field *string, value string) {
	if *field == "" {
		*field = value
	}
}

// What runs the instances.
const (
	// SupervisorSystemd: each instance is a unit of systemd.
	SupervisorSystemd = "systemd"
	// SupervisorProcess: plain processes, for the lab and for containers.
	SupervisorProcess = "process"
)

// Supervisors are the ways to run instances, in the order in which help texts
// name them.
func Supervisors() []string { return []string{SupervisorSystemd, SupervisorProcess} }

// Where an instance's own log goes under systemd.
const (
	LogJournal = "journal"
	// LogFile is /var/log/redfleet/<instance>.log.
	LogFile = "file"
)

func (c AgentConfig) problems() checks {
	var k checks
	k.name("fleet", "the fleet that this node belongs to", c.Fleet)
	k.name("node", "this node", c.Node)
	k.address("address", c.Address)
	k.binds("bind", c.Bind)
	k.listen("http", c.HTTP)
	k.hostname("announce_hostname", c.AnnounceHostname)
	if c.Priority < 1 || c.Priority > maxPriority {
		k.addf("priority", "%d is out of range; use 1 to %d, lower first", c.Priority, maxPriority)
	}
	k.consul("consul", c.Consul)
	k.absolute("key_file", c.KeyFile)
	if k.absolute("data_dir", c.DataDir) { // else the two by default are no better
		k.absolute("state_dir", c.StateDir)
	}
	if err := redisconf.CheckFolder(c.DataDir); err != nil {
		k.addf("data_dir", "%v", err)
	}
	k.folder("templates_dir", c.TemplatesDir)
	k.program("redis_server", c.RedisServer)
	k.program("valkey_server", c.ValkeyServer)
	if c.EnginesDir != "" { // it is made with the first engine that is fetched
		k.absolute("engines_dir", c.EnginesDir)
	}
	k.oneOf("supervisor", c.Supervisor, Supervisors())
	k.user("user", c.User)
	k.oneOf("instance_log", c.InstanceLog, []string{LogJournal, LogFile})
	k.logging(c.LogLevel, c.LogFormat)
	return k
}
