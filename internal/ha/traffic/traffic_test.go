package traffic

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func TestKeySamplerFindsAHotKeyInBoundedMemory(t *testing.T) {
	const commands = 2_000_000
	var s KeySampler
	for i := range commands {
		switch {
		case !s.Pick():
		case i%16 == 1: // a fixed stride would miss it
			s.Count(3, []byte("hot"))
		default:
			s.Count(0, fmt.Appendf(nil, "cold:%d", i))
		}
	}
	keys := s.Hottest(20, 2)
	if len(keys) != 1 || keys[0].Name != "hot" || keys[0].DB != 3 || math.Abs(keys[0].Commands/(commands/16/2)-1) > 0.4 {
		t.Errorf("hottest keys: %v", keys)
	}
	if len(s.counts) > 11*halveAfter {
		t.Errorf("it stores %d keys", len(s.counts))
	}
}

func describe(r Ranking) string {
	var lines []string
	for _, c := range r.Clients {
		lines = append(lines, fmt.Sprintf("%s %s proxy=%s maybe=%s %dx %g", c.Address, c.Name, c.Proxy, c.MaybeProxy, c.Connections, c.Commands))
	}
	var keys []string
	for _, k := range r.Keys {
		keys = append(keys, fmt.Sprintf("{%s %d %g}", k.Name, k.DB, k.Commands))
	}
	return fmt.Sprintf("%s; %d more; %v", strings.Join(lines, ", "), r.Omitted, keys)
}

func connection(address, name string, commands float64) Connection {
	return Connection{Client: Client{Address: address, Name: name, Connections: 1, Commands: commands}, Keys: []Key{{Name: "k", Commands: commands}}}
}

func TestMerge(t *testing.T) {
	app := connection("app:1", "worker", 30)
	answer := map[string]ProxySample{"p1": {Clients: []Client{app.Client}, Keys: app.Keys, Links: map[string][]string{"a": {"p:1", "p:2"}}}}
	links := []Connection{connection("p:1", LinkPrefix+"p1", 20), connection("p:2", "worker", 10)}
	large := Connection{Client: Client{Address: "d:1", Connections: 1, Commands: 1, BytesOut: new(float64(1 << 20))}}
	for name, c := range map[string]struct {
		proxies map[string]ProxySample
		silent  map[string]string
		servers []ServerSample
		want    string
	}{
		"links are not counted again": {proxies: answer, servers: []ServerSample{{RunID: "a", Connections: links}},
			want: "app:1 worker proxy=p1 maybe= 1x 30; 0 more; [{k 0 30}]"},
		"a link's port is used for another server": {proxies: answer, servers: []ServerSample{{RunID: "b", Connections: links[1:]}},
			want: "app:1 worker proxy=p1 maybe= 1x 30, p:2 worker proxy= maybe= 1x 10; 0 more; [{k 0 40}]"},
		"a silent proxy": {servers: []ServerSample{{RunID: "a", Connections: links}},
			want: "p:1 redfleet-proxy-p1 proxy=p1 maybe= 1x 20, p:2 worker proxy= maybe=p1 1x 10; 0 more; [{k 0 30}]"},
		"a silent proxy without shared links": {silent: map[string]string{"p": "p1"}, servers: []ServerSample{{RunID: "a", Connections: links[1:]}},
			want: "p:2 worker proxy= maybe=p1 1x 10; 0 more; [{k 0 10}]"},
		"a pool is one client": {servers: []ServerSample{
			{RunID: "a", Connections: []Connection{connection("[::1]:1", "pool", 2), connection("x:1", "", 3), connection("y:1", "", 1)}},
			{RunID: "b", Connections: []Connection{connection("[::1]:2", "pool", 2)}}},
			want: "::1 pool proxy= maybe= 2x 4, x:1  proxy= maybe= 1x 3; 1 more; [{k 0 8}]"},
		"large values rank high": {servers: []ServerSample{{RunID: "a", Connections: []Connection{app, large}}},
			want: "d:1  proxy= maybe= 1x 1, app:1 worker proxy= maybe= 1x 30; 0 more; [{k 0 30}]"},
		"names stay text": {servers: []ServerSample{{RunID: "a", Connections: []Connection{{Client: Client{Address: "x:1", Name: LinkPrefix + "\x1b[2J"}, Keys: []Key{{Name: "\xff\u202e"}, {}}}}}},
			want: `x:1 "redfleet-proxy-\x1b[2J" proxy="\x1b[2J" maybe= 0x 0; 0 more; [{"" 0 0} {"\xff\u202e" 0 0}]`},
	} {
		if got := describe(Merge(2, c.proxies, c.silent, c.servers)); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}
