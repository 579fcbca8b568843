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

	"github.com/redfleet/redfleet/internal/consul"
	"github.com/redfleet/redfleet/internal/fleet"
)

// The range of a lease: Consul takes no session under 10 s, and may end one
// only after twice its TTL (hazard K1), so that a minute already means two
// without a coordinator.
const (
	defaultLeaseTTL = fleet.Duration(15 * time.Second)
	minLeaseTTL     = fleet.Duration(10 * time.Second)
	maxLeaseTTL     = fleet.Duration(60 * time.Second)
)

// ReadCoordinator reads a coordinator's file. The result has its defaults
// filled in and is valid; the error is as ReadSpec's.
//
// credentials is the folder in which systemd hands a unit its secrets
// (systemd.exec(5), "CREDENTIALS"), empty where there is none. A secret that the
// file names is taken from there if there is one of that name: the coordinator's
// own user can read no other.
func ReadCoordinator(path, credentials string) (CoordinatorConfig, error) {
	var c CoordinatorConfig
	f, err := read(path, &c)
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
		if at := element("notify", i); slices.Contains(f.spoiled, at+".command") || slices.Contains(f.spoiled, at+".url_file") {
			f.spoiled = append(f.spoiled, at+".url") // which is not missing then
		}
	}
	if err := f.verdict(c.problems()); err != nil {
		return CoordinatorConfig{}, err
	}
	return c, nil
}

// WithDefaults fills in all that the file left out.
func (c CoordinatorConfig) WithDefaults() CoordinatorConfig {
	c.Consul = c.Consul.withDefaults()
	if c.LeaseTTL == 0 {
		c.LeaseTTL = defaultLeaseTTL
	}
	setDefault(&c.KeyFile, defaultKeyFile)
	c.HTTP, c.Metrics = served(c.HTTP, fleet.PagePort), served(c.Metrics, fleet.MetricsPort)
	setDefault(&c.LogLevel, defaultLogLevel)
	setDefault(&c.LogFormat, defaultLogFormat)
	return c
}

func (c CoordinatorConfig) problems() checks {
	var k checks
	k.name("fleet", "the fleet to coordinate", c.Fleet)
	k.name("name", "this coordinator", c.Name)
	k.consul("consul", c.Consul)
	k.absolute("key_file", c.KeyFile)
	if c.LeaseTTL < minLeaseTTL || c.LeaseTTL > maxLeaseTTL {
		k.addf("lease_ttl", "%s is out of range; use %s (Consul takes no less) to %s (a lost coordinator is missed for up to twice as long)",
			c.LeaseTTL, minLeaseTTL, maxLeaseTTL)
	}
	for _, l := range []struct {
		key, address string
		port         int
	}{{"http", c.HTTP, fleet.PagePort}, {"metrics", c.Metrics, fleet.MetricsPort}} {
		if l.address != Off && !isHostPort(l.address) {
			k.addf(l.key, "%q is not host:port, as in 10.0.0.11:%d, nor %q", l.address, l.port, Off)
		}
	}
	if c.HTTP == c.Metrics && c.HTTP != Off {
		k.addf("metrics", "%s is the address of the page, which asks for a token; give the metrics another port", c.HTTP)
	}
	for _, name := range c.HTTPSNames {
		if !fleet.CertifiableHost(name) {
			k.addf("https_names", "%q is no address and no host name; write it as redfleet.example.com, without a port", name)
		}
	}
	k.logging(c.LogLevel, c.LogFormat)
	k.receivers("notify", c.Notify)
	// Not whether they are there: a store that cannot be opened must not keep a coordinator from starting.
	for _, f := range [][2]string{{"s3_credentials_file", c.Backup.S3CredentialsFile}, {"ssh_key_file", c.Backup.SSHKeyFile},
		{"known_hosts_file", c.Backup.KnownHostsFile}, {"spool_dir", c.Backup.SpoolDir}} {
		if f[1] != "" {
			k.absolute("backup."+f[0], f[1])
		}
	}
	return k
}

// Off stands for an address at which nothing is to be served.
const Off = "off"

// served gives an address in its one form.
func served(address string, port int) string {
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
	if address, err := consul.Address(c.Address); err == nil { // else problems says so
		c.Address = address
	}
	return c
}

// credential is the file that systemd handed over for one that is named. An empty
// line is the unit's stand-in for a file that was missing when it started: that is
// then told of the file itself.
func credential(dir, file string) string {
	if dir == "" || file == "" {
		return file
	}
	handed := filepath.Join(dir, filepath.Base(file))
	if info, err := os.Stat(handed); err != nil || info.Size() <= 1 {
		return file
	}
	return handed
}
