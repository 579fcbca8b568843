package specfile

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// CommentedProxy is like CommentedAgent, for proxy.toml.
func CommentedProxy(c ProxyConfig) string {
	var b strings.Builder
	b.WriteString("# A proxy: one address that always leads to each group's master. It has no\n" +
		"# password. After a change: systemctl reload redfleet-proxy (no connection in clear is broken).\n")
	b.WriteString(commented(reflect.ValueOf(c), proxyNotes()))
	if len(c.Group) == 0 {
		b.WriteString("\n# What differs for one group, in a table with its name.\n# [group.sessions]\n")
		b.WriteString(commented(reflect.ValueOf(ProxyGroupConfig{}), proxyGroupNotes()))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Group)) {
		fmt.Fprintf(&b, "\n[group.%s]\n%s", quoted(name), commented(reflect.ValueOf(c.Group[name]), proxyGroupNotes()))
	}
	return b.String()
}

func proxyNotes() []note {
	return append([]note{
		{"fleet", "The fleet whose groups it serves. Required.", `"shop"`},
		{"name", "What this proxy is called: lower-case letters, digits and hyphens. Required; no\nother proxy of the fleet may have it.", `"n1"`},
		{"address", "The IP address at which clients reach it. Required.", `"10.0.0.11"`},
		{"hostname", "Its host name, for clients that ask for one.", `"n1.example.com"`},
		{"outside_address", "Its address and host name for clients that come through a NAT.", `"192.0.2.11"`},
		{"outside_hostname", "", `"redis-1.example.com"`},
		{"bind", "The addresses on which it listens. Default: address alone.", `["10.0.0.11", "127.0.0.1"]`},
		{"virtual_address", "An address that one of several proxies has at a time; each listens there too.\nredfleet join --proxy --virtual-address sets keepalived up to move it.", `"10.0.0.10"`},
		{"local", "It serves its own machine alone: it is not under the proxies' name in Consul, and no\nclient is sent to it.", "false"},
		{"http", "Where it answers /ready and /metrics. Default: port 6481 of address.", `"10.0.0.11:6481"`},
		{"https", "Serve the metrics there by TLS alone, under the fleet's CA. It needs a group with TLS.", "true"},
		{"groups", "The groups that it serves. Default: all.", `["sessions"]`},
		{"tls", "What it takes of clients, on the same ports: \"both\" is clear, and TLS where the group has\nthat; \"on\" is TLS alone, but at a unix socket.", `"both"`},
		{"key_file", "Its key, which groups with TLS or users need: redfleet key proxy makes it. A new one takes\na restart.", `"/etc/redfleet/proxy.key"`},
		{"max_clients", "How many connections it takes, for all groups together.", "20000"},
		{"client_buffer_mb", "How much it keeps for one client, which is also the largest command or reply, and for\nall clients of one group.", "128"},
		{"group_buffer_mb", "", "1024"},
		{"wait", "How long a command waits for a master, before it gets an error.", `"15s"`},
		{"in_doubt", "What a client gets for a command that was sent when its server failed: \"close\" closes\n" +
			"the connection, which every client library handles; \"error\" replies INDOUBT.\n" +
			"Default: \"error\". redfleet join writes \"close\" for a new proxy.", `"close"`},
		{"notice", "How long clients have to go to another proxy when this one is stopped: up to 1m.", `"15s"`},
		{"state_dir", "Where it keeps what it knew last, to start without Consul. Its unit lets it write\nto no other folder.", `"/var/lib/redfleet-proxy"`},
		{"log_level", "What it logs: debug, info, warn or error; as text or json.", `"info"`},
		{"log_format", "", `"text"`},
	}, consulNotes("proxy")...)
}

func proxyGroupNotes() []note {
	return []note{
		{"port", "The port that takes writes, and the one that reads from replicas. Default: the group's\nown port plus 1000, and plus 2000.", "7379"},
		{"read_port", "", "8379"},
		{"socket", "Unix sockets that do the same. Its unit lets it make them in /run/redfleet-proxy.", `"/run/redfleet-proxy/sessions.sock"`},
		{"read_socket", "", `"/run/redfleet-proxy/sessions-read.sock"`},
		{"password_file", "The file with the group's password, where no client logs in with that. Hand it over by\nsystemctl edit redfleet-proxy, with this line under [Service]:\nLoadCredential=sessions.password:/etc/redfleet/sessions.password", `"/etc/redfleet/sessions.password"`},
		{"tls", "What it takes of this group's clients.", `"both"`},
		{"in_doubt", "Overrides in_doubt for this group.", `"close"`},
	}
}
