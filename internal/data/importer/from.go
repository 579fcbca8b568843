package importer

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis"
	"github.com/redfleet/redfleet/internal/redis/shards"
)

// From identifies an import source: a server, any node of a cluster, or a sentinel and master name.
type From struct {
	Addr       fleet.Addr
	MasterName string
	User       string
	Password   string
	// TLS is nil for plaintext connections. Its ServerName replaces the host of Addr as the expected name.
	TLS *tls.Config
}

// String returns the address and master name, without credentials.
func (f From) String() string { return strings.TrimSuffix(f.Addr.String()+"/"+f.MasterName, "/") }

// ParseFrom parses [redis://|rediss://][USER@]HOST[:PORT][/MASTER-NAME]. Errors never quote text,
// which may contain a password.
func ParseFrom(text string) (From, error) {
	const form = "write it as redis://HOST:PORT, rediss://USER@HOST:PORT, or for a sentinel redis://HOST:26379/MASTER-NAME"
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = "redis://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return From{}, errors.New("invalid Redis address; " + form)
	}
	if _, has := u.User.Password(); has {
		return From{}, errors.New("the address contains a password, which every user of this host can see; put it in a file and use --password-file")
	}
	f := From{User: u.User.Username(), MasterName: strings.Trim(u.Path, "/")}
	switch u.Scheme {
	case "redis", "valkey":
	case "rediss", "valkeys":
		f.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	default:
		return From{}, fmt.Errorf("unknown scheme %s://; %s", u.Scheme, form)
	}
	if err := f.Addr.UnmarshalText([]byte(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379")))); err != nil {
		return From{}, err
	}
	return f, nil
}

func (f From) network() redis.Network {
	n := redis.Network{User: f.User}
	if f.TLS != nil {
		n.Dialer = tlsDialer{f}
	}
	return n
}

// servers detects the source's topology and returns its data servers.
func (f From) servers(ctx context.Context) (shards.Servers, error) {
	s := shards.Servers{Network: f.network(), Addrs: []fleet.Addr{f.Addr}, Password: f.Password}
	first, login := s.Network, s.Password
	info, err := infoOf(ctx, first.Source(f.Addr, login))
	if isDenied(err) && f.MasterName != "" && f.MasterName != "0" { // a sentinel's user need not be allowed INFO
		info, err = redis.Fields{"redis_mode": "sentinel"}, nil
	}
	if errors.Is(err, redis.ErrAuth) && f.MasterName != "" { // sentinels often have no password
		open := redis.Network{Dialer: first.Dialer}
		if reported, refused := infoOf(ctx, open.Source(f.Addr, "")); refused == nil && mode(reported) == "sentinel" {
			first, login, info, err = open, "", reported, nil
		}
	}
	switch {
	case isDenied(err):
		return s, err
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return s, fmt.Errorf("%w; %s", err, f.closedHint())
	case errors.Is(err, redis.ErrAuth) && f.MasterName != "" && f.MasterName != "0":
		return s, fmt.Errorf("%w; pass the source password with --password-file, and any user name as redis://USER@%s; "+
			"if the sentinels have a separate password, name the master itself in --from", err, f.Addr)
	case errors.Is(err, redis.ErrAuth):
		return s, fmt.Errorf("%w; pass the source password with --password-file, and any user name as redis://USER@%s", err, f.Addr)
	case err != nil:
		return s, err
	case mode(info) == "sentinel":
		s.Addrs, err = f.monitoredServers(ctx, first.Sentinel(f.Addr, login))
		if isDenied(err) {
			err = fmt.Errorf("%w; on the sentinel, run: ACL SETUSER %s "+
				"+sentinel|get-master-addr-by-name +sentinel|replicas", err, cmp.Or(first.User, "default"))
		}
		return s, err
	case f.MasterName != "" && f.MasterName != "0":
		return s, fmt.Errorf("%s is not a sentinel, so omit /%s: all databases are imported", f.Addr, f.MasterName)
	case mode(info) == "cluster":
		s.Cluster, s.Hostnames = true, true
	case info["role"] != "master":
		return s, fmt.Errorf("%s is a replica, so writes cannot be paused there; use its master %s", f.Addr, net.JoinHostPort(info["master_host"], info["master_port"]))
	default:
		s.Addrs = append(s.Addrs, replicasIn(info)...)
	}
	return s, nil
}

func infoOf(ctx context.Context, s redis.Source) (redis.Fields, error) {
	defer s.Close()
	return s.Info(ctx, "default")
}

func mode(info redis.Fields) string { return cmp.Or(info["server_mode"], info["redis_mode"]) }

func replicasIn(info redis.Fields) (all []fleet.Addr) {
	for i := 0; info["slave"+strconv.Itoa(i)] != ""; i++ {
		r := redis.FieldsOf(info["slave"+strconv.Itoa(i)])
		if port, _ := strconv.Atoi(r["port"]); port > 0 {
			all = append(all, fleet.Addr{Host: fleet.Host(r["ip"]), Port: port})
		}
	}
	return all
}

func (f From) monitoredServers(ctx context.Context, s *redis.SentinelClient) ([]fleet.Addr, error) {
	defer s.Close()
	if f.MasterName == "" {
		return nil, fmt.Errorf("%s is a sentinel; add the name of its master, as in redis://%s/mymaster", f.Addr, f.Addr)
	}
	master, err := s.GetMasterAddr(ctx, f.MasterName)
	if err != nil {
		return nil, err
	}
	replicas, err := s.Replicas(ctx, f.MasterName)
	all := []fleet.Addr{master}
	for _, r := range replicas {
		if !slices.Contains(all, r.Addr) {
			all = append(all, r.Addr)
		}
	}
	return all, err
}
