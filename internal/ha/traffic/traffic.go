// Package traffic ranks the clients and keys in short samples of a group's commands.
package traffic

import (
	"cmp"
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
	// Time estimates the servers' time from the client's commands and their mean times in `INFO commandstats`. It is null
	// if no master could be queried.
	Time *float64 `json:"time_ms_per_s"`
	// TimeShare is the client's part of the time of all clients, from 0 to 1, or null.
	TimeShare *float64 `json:"time_share"`
	// Main has the three commands that take the most time.
	Main []CommandRate `json:"main_commands,omitempty"`
	// Buffered is the size of the replies that the server or proxy holds because the client has not read them.
	Buffered int64 `json:"buffered_bytes"`
	// TopBy lists the measures by which this client is at the top: `time`, `commands`, `bytes`, `connections`, `buffered`.
	TopBy []string `json:"top_by,omitempty"`
	// Unmeasured is true if only the connections and the buffered bytes are known.
	Unmeasured bool `json:"unmeasured,omitempty"`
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
		c.Main, c.TopBy = slices.Clone(c.Main), nil
		all[id] = new(c)
		return
	}
	sum.Address = id.host
	sum.Connections += c.Connections
	sum.Commands += c.Commands
	sum.BytesIn += c.BytesIn
	sum.Buffered += c.Buffered
	sum.Main, sum.Unmeasured = addRates(sum.Main, c.Main), sum.Unmeasured && c.Unmeasured
	if c.BytesOut != nil {
		sum.BytesOut = new(*c.BytesOut + *cmp.Or(sum.BytesOut, new(float64)))
	}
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
