package apply

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// bind returns an instance's bind addresses, plus fleet.SocketHost if it keeps a Unix socket.
func (a *Applier) bind(t Target) []string {
	from, bind := t.Goal.Adopted, slices.Clone(a.Bind)
	openSentinel := from != nil && t.Goal.Kind == fleet.KindSentinel && t.Goal.Monitor != nil && t.Goal.Monitor.Open
	switch {
	case from != nil && from.Bind != "":
		bind = strings.Fields(from.Bind)
		if i := slices.Index(bind, fleet.OwnAddress); i >= 0 {
			bind[i] = a.listenHost(t)
		}
	case openSentinel, t.Goal.Kind == fleet.KindRedis && t.Rotated.Users.Openness() != "":
		bind = noWider(bind, a.boundInFile(t), a.listenHost(t))
	}
	if from == nil || from.Socket.Path == "" || covers(bind, fleet.SocketHost) {
		return bind
	}
	return append(bind, fleet.SocketHost) // last: Redis 6.2 connects from the first
}

// listenHost returns the local address at which peers reach the node.
func (a *Applier) listenHost(t Target) string {
	if len(a.Hosts) == 0 {
		return specfile.ListenHost(t.Goal.Addr.Host, a.Bind)
	}
	return specfile.ListenHost(a.Hosts[0], a.Bind)
}

// boundInFile returns the addresses in an instance's configuration file, or none if it has no readable file.
func (a *Applier) boundInFile(t Target) []string {
	conf, err := ReadConf(filepath.Join(Dir(a.DataDir, t.Goal.ID), string(t.Goal.Kind)+".conf"))
	if conf == nil || err != nil || conf.Empty() {
		return nil
	}
	if lines := conf.Get("bind"); len(lines) > 0 {
		return lines[len(lines)-1]
	}
	return []string{"*", "::*"}
}

// noWider limits the node's bind setting for an instance without a password, so that no edit of it exposes the instance.
// The result has own, and otherwise only addresses that the instance had.
func noWider(bind, had []string, own string) (out []string) {
	for _, host := range bind {
		switch {
		case host == own || covers(had, host):
			out = append(out, host)
		case host == wildcardFor(host):
			out = append(out, slices.DeleteFunc(slices.Clone(had), func(h string) bool { return wildcardFor(h) != host })...)
		}
	}
	if !covers(out, own) {
		out = slices.Insert(out, 0, own)
	}
	return out
}

// covers reports whether a server with the given bind directive listens on host.
func covers(bind []string, host string) bool {
	return slices.ContainsFunc(bind, func(word string) bool {
		word = strings.TrimPrefix(word, "-")
		if strings.HasSuffix(word, "*") {
			word = wildcardFor(word)
		}
		return fleet.Host(word) == fleet.Host(host) || word == wildcardFor(host)
	})
}

// wildcardFor returns the address that stands for all those of host's family.
func wildcardFor(host string) string {
	if strings.Contains(host, ":") {
		return "::"
	}
	return "0.0.0.0"
}
