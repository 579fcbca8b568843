package specfile

import (
	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// ConsulConfig configures the connection to Consul.
type ConsulConfig struct {
	// Address is host:port, or a URL that begins with http://, https:// or
	// unix://. Default: the local agent, 127.0.0.1:8500.
	Address string `toml:"address,omitempty"`
	// TokenFile optionally contains the ACL token. The token is kept out of the settings file,
	// which other users may read.
	TokenFile string `toml:"token_file,omitempty"`
	// AuthFile contains user:password for an authenticating proxy in front of Consul.
	AuthFile string `toml:"auth_file,omitempty"`
	// CAFile contains Consul's CA certificates if the host does not trust them. CertFile and
	// KeyFile contain a client certificate if Consul requires one. All are PEM.
	CAFile   string `toml:"ca_file,omitempty"`
	CertFile string `toml:"cert_file,omitempty"`
	KeyFile  string `toml:"key_file,omitempty"`
	// ServerName is the name in Consul's certificate, if it differs from the address.
	ServerName string `toml:"server_name,omitempty"`
}

// Options returns the Consul client options.
func (c ConsulConfig) Options() consul.Options {
	return consul.Options{Address: c.Address, TokenFile: c.TokenFile, AuthFile: c.AuthFile, TLS: c.TLS()}
}

// TLS returns the TLS settings.
func (c ConsulConfig) TLS() consul.TLS {
	return consul.TLS{CAFile: c.CAFile, CertFile: c.CertFile, KeyFile: c.KeyFile, ServerName: c.ServerName}
}

// WithTLS returns c with its TLS settings replaced by t.
func (c ConsulConfig) WithTLS(t consul.TLS) ConsulConfig {
	c.CAFile, c.CertFile, c.KeyFile, c.ServerName = t.CAFile, t.CertFile, t.KeyFile, t.ServerName
	return c
}

// AgentConfig contains the node-specific settings in agent.toml.
type AgentConfig struct {
	// Fleet and Node are required and must satisfy fleet.ValidName.
	Fleet string `toml:"fleet"`
	Node  string `toml:"node"`
	// Address is the IP address that the node's instances announce (hazard S11). Required.
	Address string `toml:"address"`
	// AnnounceHostname replaces Address in groups with announce = "hostname".
	AnnounceHostname string `toml:"announce_hostname,omitempty"`
	// Bind lists the addresses that instances listen on. Default: Address.
	Bind []string `toml:"bind,omitempty"`
	// HTTP is the host:port for Consul's role checks. Default: port 6480 of Address.
	HTTP string `toml:"http,omitempty"`
	// HTTPS requires TLS for the metrics on the HTTP address.
	HTTPS bool `toml:"https,omitempty"`
	// Zone is the node's failure domain. Elections spread masters across zones.
	Zone string `toml:"zone,omitempty"`
	// Priority breaks ties in the election, lower first as in Redis. 1 to
	// 1000, default 100.
	Priority int `toml:"priority,omitzero"`
	// Labels describe the node, for operators and for placement. The agent reports them.
	Labels map[string]string `toml:"labels,omitempty"`
	Consul ConsulConfig      `toml:"consul,omitempty"`
	// KeyFile is the fleet's age key. Default: /etc/redfleet/fleet.key.
	KeyFile string `toml:"key_file,omitempty"`
	// DataDir contains one directory per instance. Default: /var/lib/redfleet.
	DataDir string `toml:"data_dir,omitempty"`
	// StateDir contains the agent's persistent state. Default: <data_dir>/state.
	StateDir string `toml:"state_dir,omitempty"`
	// TemplatesDir overrides the built-in templates; empty for none.
	TemplatesDir string `toml:"templates_dir,omitempty"`
	// RedisServer and ValkeyServer are the engine binaries, also used for sentinels. Default:
	// looked up in PATH.
	RedisServer  string `toml:"redis_server,omitempty"`
	ValkeyServer string `toml:"valkey_server,omitempty"`
	// EnginesDir contains side-by-side engine versions. Default: engine.UsualFolder.
	EnginesDir string `toml:"engines_dir,omitempty"`
	// Supervisor is "systemd" (default) for one unit per instance, or "process" for hosts without
	// systemd, such as the lab and containers.
	Supervisor string `toml:"supervisor,omitempty"`
	// User runs the instances under systemd and owns their files. Default:
	// redfleet. As plain processes they run as the agent's own user.
	User string `toml:"user,omitempty"`
	// InstanceLog is where the instances' own logs go under systemd: "journal"
	// (default), or "file" for /var/log/redfleet/<instance>.log.
	InstanceLog string `toml:"instance_log,omitempty"`
	// PreflightIgnore names the preflight checks whose errors do not block new instances.
	PreflightIgnore []string `toml:"preflight_ignore,omitempty"`
	// LogLevel is debug, info (default), warn or error; LogFormat text (default)
	// or json.
	LogLevel  string `toml:"log_level,omitempty"`
	LogFormat string `toml:"log_format,omitempty"`
}

// CoordinatorConfig contains the settings in coordinator.toml.
type CoordinatorConfig struct {
	// Fleet is required.
	Fleet string `toml:"fleet"`
	// Name identifies the coordinator in the lease and in events. Required.
	Name string `toml:"name"`
	// KeyFile is the fleet's age key. Default: /etc/redfleet/fleet.key.
	KeyFile string       `toml:"key_file,omitempty"`
	Consul  ConsulConfig `toml:"consul,omitempty"`
	// LeaseTTL is the TTL of the leader's lease: 10 s (Consul's minimum, hazard K1) to 60 s.
	// Default: 15 s.
	LeaseTTL fleet.Duration `toml:"lease_ttl,omitzero"`
	// HTTP is the host:port of the web UI and API, and Metrics that of the metrics endpoint. Either
	// can be Off. Both default to 127.0.0.1.
	HTTP    string `toml:"http,omitempty"`
	Metrics string `toml:"metrics,omitempty"`
	// HTTPS requires TLS on both. HTTPSNames lists additional names for the certificate.
	HTTPS      bool     `toml:"https,omitempty"`
	HTTPSNames []string `toml:"https_names,omitempty"`
	LogLevel   string   `toml:"log_level,omitempty"`
	LogFormat  string   `toml:"log_format,omitempty"`
	// Journal sends fleet events to the systemd journal if the log goes there. Default: true.
	Journal *bool `toml:"journal,omitempty"`
	// Notify lists the receivers of fleet events.
	Notify []Receiver   `toml:"notify,omitempty"`
	Backup BackupConfig `toml:"backup,omitempty"`
}

// BackupConfig contains a coordinator's settings for scheduled backups.
type BackupConfig struct {
	// S3CredentialsFile, SSHKeyFile and KnownHostsFile are store credentials; see store.Access.
	S3CredentialsFile string `toml:"s3_credentials_file,omitempty"`
	SSHKeyFile        string `toml:"ssh_key_file,omitempty"`
	KnownHostsFile    string `toml:"known_hosts_file,omitempty"`
	// SpoolDir stages backups for upload and verification. Default: the unit's cache directory.
	SpoolDir string `toml:"spool_dir,omitempty"`
}
