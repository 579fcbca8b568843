package templates

import (
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redisconf"
)

// Directive is one with a single value.
type Directive struct{ Name, Value string }

// Certificates are the paths of an instance's certificate with its key, of whom it trusts, and of their folder.
type Certificates struct{ Own, Trusted, Dir string }

// TLS are the directives of an instance at its goal's stage; none for a group that never had TLS. No template has them, so
// that an operator's own needs no change. They are in the order for one CONFIG SET: a listener gives a port up before the other takes it.
func TLS(g *fleet.InstanceGoal, files Certificates) []Directive {
	if g.TLS.Step == 0 {
		return nil
	}
	own, inner := strconv.Itoa(g.Addr.Port), "no"
	all, certified := []Directive{{"tls-port", "0"}, {"port", own}}, true
	switch {
	case g.TLS.Switched():
		all, inner = []Directive{{"port", "0"}, {"tls-port", own}}, "yes"
	case g.TLS.Certified() && g.Kind == fleet.KindRedis:
		all[0].Value = strconv.Itoa(g.TLS.Second(g.Addr).Port)
	default:
		certified = false
	}
	all = append(all, Directive{"tls-replication", inner})
	if g.Cluster != nil {
		all = append(append(all, Directive{"tls-cluster", inner}), announced(g.TLS, own)...)
	}
	if !certified {
		return all
	}
	all = append(all, Directive{"tls-cert-file", files.Own}, Directive{"tls-key-file", files.Own},
		Directive{"tls-ca-cert-file", files.Trusted}, Directive{"tls-auth-clients", "yes"})
	if g.Kind == fleet.KindSentinel {
		all = append(all, Directive{"tls-ca-cert-dir", files.Dir})
	}
	return all
}

// announced has a cluster name an instance by its own port at every stage, to clients of both kinds. The port for clear
// goes last. That is a new address to the peers, who then make their links on the bus anew: no command does that.
func announced(way fleet.Way, own string) []Directive {
	inClear, secure := "0", "0"
	if way.Certified() {
		secure = own
	}
	if way.Stage == fleet.TLSSwitched {
		inClear = own
	}
	return []Directive{{"cluster-announce-port", inClear}, {"cluster-announce-tls-port", secure}}
}

// SetTLS puts them into a file. One without TLS keeps no word of it, which an engine that is built without would refuse.
func SetTLS(f *redisconf.File, g *fleet.InstanceGoal, files Certificates) {
	all := TLS(g, files)
	for _, d := range all {
		f.Set(d.Name, d.Value)
	}
	if len(all) == 0 || g.TLS.Switched() || g.TLS.Certified() && g.Kind == fleet.KindRedis {
		return
	}
	for _, name := range f.Names() {
		if strings.HasPrefix(name, "tls-") {
			f.Remove(name)
		}
	}
}
