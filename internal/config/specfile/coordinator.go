package specfile

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Lease TTL limits. Consul rejects session TTLs under 10 s and may take twice the TTL to expire a
// session (hazard K1), so 60 s can mean two minutes without a leader.
const (
	defaultLeaseTTL = fleet.Duration(15 * time.Second)
	minLeaseTTL     = fleet.Duration(10 * time.Second)
	maxLeaseTTL     = fleet.Duration(60 * time.Second)
)

// ReadCoordinator reads coordinator.toml, fills in defaults and validates it. Errors are as for
// ReadSpec.
//
// credentials is the unit's credentials directory, if any (systemd.exec(5), "CREDENTIALS"). A
// credential replaces the secret file with the same base name, because the coordinator's user
// cannot read the original.
func ReadCoordinator(path, credentials string) (CoordinatorConfig, error) {
	return Source{File: path}.Coordinator(credentials)
}

// Coordinator is like ReadCoordinator.
func (s Source) Coordinator(credentials string) (CoordinatorConfig, error) {
	var c CoordinatorConfig
	f, err := s.read(&c)
	if err != nil {
		return CoordinatorConfig{}, err
	}
	c = c.WithDefaults()
	c.KeyFile = credential(credentials, c.KeyFile)
	c.Consul.TokenFile = credential(credentials, c.Consul.TokenFile)
	c.Consul.AuthFile = credential(credentials, c.Consul.AuthFile)
	c.Consul.KeyFile = credential(credentials, c.Consul.KeyFile)
	c.Backup.S3CredentialsFile = credential(credentials, c.Backup.S3CredentialsFile)
	c.Backup.SSHKeyFile = credential(credentials, c.Backup.SSHKeyFile)
	for i := range c.Notify {
		r := &c.Notify[i]
		for _, file := range []*string{&r.URLFile, &r.AuthorizationFile, &r.SecretFile} {
			*file = credential(credentials, *file)
		}
		if at := element("notify", i); slices.Contains(f.undecoded, at+".command") || slices.Contains(f.undecoded, at+".url_file") {
			f.undecoded = append(f.undecoded, at+".url") // do not also report url as missing
		}
	}
	if err := f.result(c.problems()); err != nil {
		return CoordinatorConfig{}, err
	}
	return c, nil
}

// WithDefaults returns c with unset fields set to their defaults.
func (c CoordinatorConfig) WithDefaults() CoordinatorConfig {
	c.Consul = c.Consul.withDefaults()
	c.LeaseTTL = cmp.Or(c.LeaseTTL, defaultLeaseTTL)
	setDefault(&c.KeyFile, defaultKeyFile)
	c.HTTP = listenAddress(c.HTTP, fleet.PagePort)
	c.Metrics = listenAddress(c.Metrics, fleet.MetricsPort)
	setDefault(&c.LogLevel, defaultLogLevel)
	setDefault(&c.LogFormat, defaultLogFormat)
	return c
}

func (c CoordinatorConfig) problems() checks {
	var ch checks
	ch.name("fleet", "the fleet to coordinate", c.Fleet)
	ch.name("name", "this coordinator", c.Name)
	ch.consul("consul", c.Consul)
	ch.absolute("key_file", c.KeyFile)
	if c.LeaseTTL < minLeaseTTL || c.LeaseTTL > maxLeaseTTL {
		ch.addf("lease_ttl", "%s is out of range; use %q (Consul's minimum) to %q (replacing a lost leader can take twice the TTL)",
			c.LeaseTTL, minLeaseTTL, maxLeaseTTL)
	}
	for _, l := range []struct {
		key, address string
		port         int
	}{{"http", c.HTTP, fleet.PagePort}, {"metrics", c.Metrics, fleet.MetricsPort}} {
		if l.address != Off && !isHostPort(l.address) {
			ch.addf(l.key, "%q is neither host:port, as in \"10.0.0.11:%d\", nor %q", l.address, l.port, Off)
		}
	}
	if c.HTTP == c.Metrics && c.HTTP != Off {
		ch.addf("metrics", "%s is the address of the web UI, which requires a token; use another port for metrics", c.HTTP)
	}
	for _, name := range c.HTTPSNames {
		if !fleet.CertifiableHost(name) {
			ch.addf("https_names", "%q is not an IP address or host name; use a value such as \"redfleet.example.com\", without a port", name)
		}
	}
	ch.logging(c.LogLevel, c.LogFormat)
	ch.receivers("notify", c.Notify)
	ch.backup(c.Backup)
	return ch
}

func (ch *checks) backup(c BackupConfig) {
	if c.S3Role && c.S3CredentialsFile != "" {
		ch.addf("backup.s3_role", "s3_credentials_file is also set; remove one of them")
	}
	// The files need not exist: an unusable store must not keep a coordinator from starting.
	for _, f := range [][2]string{{"s3_credentials_file", c.S3CredentialsFile}, {"ssh_key_file", c.SSHKeyFile},
		{"known_hosts_file", c.KnownHostsFile}, {"spool_dir", c.SpoolDir}} {
		if f[1] != "" {
			ch.absolute("backup."+f[0], f[1])
		}
	}
}

// Off is the address that disables a listener.
const Off = "off"

// listenAddress normalizes a listen address, which defaults to port on 127.0.0.1.
func listenAddress(address string, port int) string {
	if address == "" {
		return net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	}
	if strings.EqualFold(address, Off) {
		return Off
	}
	if host, port, err := net.SplitHostPort(address); err == nil {
		return net.JoinHostPort(fleet.Host(cmp.Or(host, "0.0.0.0")), port)
	}
	return address
}

func (c ConsulConfig) withDefaults() ConsulConfig {
	setDefault(&c.Address, defaultConsul)
	if address, err := consul.Address(c.Address); err == nil { // validation reports the error
		c.Address = address
	}
	return c
}

// credential returns the path of the systemd credential for file, or file if there is none. It
// ignores an empty line, the unit's placeholder for a missing file, so that errors name the
// original path.
func credential(dir, file string) string {
	if dir == "" || file == "" {
		return file
	}
	loaded := filepath.Join(dir, filepath.Base(file))
	if info, err := os.Stat(loaded); err != nil || info.Size() <= 1 {
		return file
	}
	return loaded
}
