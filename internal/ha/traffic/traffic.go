// Package traffic ranks the clients and keys in short samples of a group's commands.
package traffic

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// ProxyWindow is how long a proxy samples. The servers are sampled for ServerWindow, after ServerDelay, so that the
// proxies report every connection that they had to a server during that time.
const (
	ProxyWindow  = 2 * time.Second
	ServerDelay  = 250 * time.Millisecond
	ServerWindow = 1250 * time.Millisecond
)

// UnixSocket is the address of a client that connects through a Unix socket.
const UnixSocket = "unix-socket"

// Client is the connections that have the same host, name, user and proxy.
type Client struct {
	// Address is the host, with the port if there is only one connection, or `unix-socket`.
	Address string `json:"address"`
	// Name is set by `CLIENT SETNAME`.
	Name string `json:"name,omitempty"`
	// User is missing if the client has not logged in, or was connected directly for only a part of the sample.
	User string `json:"user,omitempty"`
	// Proxy is missing for a direct client.
	Proxy string `json:"proxy,omitempty"`
	// MaybeProxy names a proxy on the same host that could not identify its own connections. These may be among them.
	MaybeProxy string `json:"maybe_proxy,omitempty"`
	// Connections includes those that sent commands and closed during the sample.
	Connections int     `json:"connections"`
	Commands    float64 `json:"commands_per_s"`
	BytesIn     float64 `json:"bytes_in_per_s"`
	// BytesOut is null for a direct client if the engine does not count it.
	BytesOut *float64 `json:"bytes_out_per_s"`
}

// bytesPerCommand is how much traffic ranks like one command, so that few commands with large values rank high too.
const bytesPerCommand = 10 << 10

func (c Client) load() float64 {
	return c.Commands + (c.BytesIn+*cmp.Or(c.BytesOut, new(float64)))/bytesPerCommand
}

type identity struct{ host, name, user, proxy string }

// Clients adds up connections by client.
type Clients map[identity]*Client

// Add adds the connections of c.
func (all Clients) Add(c Client) {
	c.Address, c.Name, c.User, c.Proxy = display(c.Address), display(c.Name), display(c.User), display(c.Proxy)
	id := identity{hostOf(c.Address), c.Name, c.User, c.Proxy}
	sum := all[id]
	if sum == nil {
		all[id] = new(c)
		return
	}
	sum.Address = id.host
	sum.Connections += c.Connections
	sum.Commands += c.Commands
	sum.BytesIn += c.BytesIn
	if c.BytesOut != nil {
		sum.BytesOut = new(*c.BytesOut + *cmp.Or(sum.BytesOut, new(float64)))
	}
}

// Busiest returns the n busiest clients, and the number of the others.
func (all Clients) Busiest(n int) (busiest []Client, omitted int) {
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *Client) int {
		return cmp.Or(cmp.Compare(b.load(), a.load()), cmp.Compare(b.Connections, a.Connections),
			cmp.Compare(a.Address, b.Address), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Proxy, b.Proxy))
	})
	busiest = make([]Client, min(n, len(sorted)))
	for i := range busiest {
		busiest[i] = *sorted[i]
	}
	return busiest, len(sorted) - len(busiest)
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

// maxText is how many bytes of a name are kept.
const maxText = 200

// Shorten copies a name that a client has chosen, or its start if it is long.
func Shorten[T string | []byte](name T) string {
	if len(name) > maxText {
		return string(name[:maxText]) + "…"
	}
	return strings.Clone(string(name))
}

// display quotes a name unless it is printable text. It returns its own results unchanged.
func display(name string) string {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(name)
	}
	return name
}
