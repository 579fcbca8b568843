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
	b.WriteString("# The proxy provides one address that routes to each group's master. It has no password of its own.\n" +
		"# After a change: systemctl reload redfleet-proxy (plaintext connections stay open).\n")
	b.WriteString(commented(reflect.ValueOf(c), proxyNotes()))
	if len(c.Group) == 0 {
		b.WriteString("\n# Per-group settings, in a table named after the group.\n# [group.sessions]\n")
		b.WriteString(commented(reflect.ValueOf(ProxyGroupConfig{}), proxyGroupNotes()))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Group)) {
		fmt.Fprintf(&b, "\n[group.%s]\n%s", quoted(name), commented(reflect.ValueOf(c.Group[name]), proxyGroupNotes()))
	}
	return b.String()
}

func proxyNotes() []keyNote {
	return append([]keyNote{
		{"fleet", "Fleet name. Required.", `"shop"`},
		{"name", "Proxy name: lower-case letters, digits and hyphens. Required, and must be unique\nin the fleet.", `"n1"`},
		{"address", "IP address at which clients reach the proxy. Required.", `"10.0.0.11"`},
		{"hostname", "Host name for clients that request one.", `"n1.example.com"`},
		{"outside_address", "Address and host name for clients that connect through NAT.", `"192.0.2.11"`},
		{"outside_hostname", "", `"redis-1.example.com"`},
		{"bind", "IP addresses to listen on. Default: the value of address.", `["10.0.0.11", "127.0.0.1"]`},
		{"virtual_address", "Floating IP address shared by several proxies, each of which also listens on it.\nredfleet join --proxy " +
			"--virtual-address configures keepalived to move it.", `"10.0.0.10"`},
		{"balancer_host", "Load balancer in front of the proxies, and its ports for the master and for replicas.\n" +
			"The proxy listens on these ports too. Requires exactly one entry in groups.", `"redis.example.com"`},
		{"balancer_port", "", "9379"},
		{"balancer_read_port", "", "9380"},
		{"local", "Serve only this host. The proxy is left out of the shared Consul service, and no\nclients are redirected to it.", "false"},
		{"zone", "Zone that the proxy runs in, named as in agent.toml. Default: the content of\nzone_file, which redfleet join and deploy write.", `"rack-1"`},
		{"zone_file", "", `"/etc/redfleet/proxy.zone"`},
		{"prefer_local_reads", "Read from a replica in that zone, then from a master in it, and only then from other zones.", "true"},
		{"serve_stale_reads", "Keep reading from a replica that has had no contact with its group for 30 s.", "true"},
		{"http", "Listen address for /ready and /metrics. Default: port 6481 of address.", `"10.0.0.11:6481"`},
		{"https", "Serve metrics only over TLS, using the fleet CA. Requires a group with TLS.", "true"},
		{"groups", "Groups to serve. Default: all.", `["sessions"]`},
		{"tls", "\"both\" accepts plaintext and, for groups with TLS, TLS on the same ports.\n\"on\" requires TLS except on Unix sockets.\n" +
			"Default: \"on\" for a group with tls = \"on\", and \"both\" for other groups and with local.", `"both"`},
		{"tls_names", "Additional names and addresses in the certificates that this proxy issues.", `["cache.example.com"]`},
		{"tls_cert_file", "Your own certificate for clients, and its key. A renewal needs no reload.", `"/etc/redfleet/tls.crt"`},
		{"tls_key_file", "", `"/etc/redfleet/tls.key"`},
		{"tls_cert_balancer_only", "Present that certificate only on the load balancer's ports.", "true"},
		{"optional_client_certs", "Accept TLS clients with only a password.", "true"},
		{"key_file", "Proxy key, required for groups with TLS or users. Create it with redfleet key proxy.\nA new key requires a restart.", `"/etc/redfleet/proxy.key"`},
		{"max_clients", "Connection limit across all groups.", "20000"},
		{"client_buffer_mb", "Buffer limits per client and per group. The client limit is also the maximum size of\na command or reply.", "128"},
		{"group_buffer_mb", "", "1024"},
		{"wait", "How long a command waits for a master before it fails.", `"15s"`},
		{"in_doubt", "What a client gets for a command that was sent when its server failed: \"close\" closes\n" +
			"the connection, which every client library handles; \"error\" replies INDOUBT.\n" +
			"Default: \"error\". redfleet join writes \"close\" for a new proxy.", `"close"`},
		{"notice", "Time that clients get to move to another proxy when this one stops, up to 1m.", `"15s"`},
		{"state_dir", "Route cache for starting without Consul. The systemd unit only permits this directory.", `"/var/lib/redfleet-proxy"`},
		{"log_level", "Log level (debug, info, warn or error) and format (text or json).", `"info"`},
		{"log_format", "", `"text"`},
	}, consulNotes("proxy")...)
}

func proxyGroupNotes() []keyNote {
	return []keyNote{
		{"port", "Ports that route to the master and to replicas. Default: the group port plus 1000\nand plus 2000.", "7379"},
		{"read_port", "", "8379"},
		{"socket", "Equivalent Unix sockets. The systemd unit permits them in /run/redfleet-proxy.", `"/run/redfleet-proxy/sessions.sock"`},
		{"read_socket", "", `"/run/redfleet-proxy/sessions-read.sock"`},
		{"password_file", "File with the group password, needed if no client authenticates with it. Run\nsystemctl edit redfleet-proxy " +
			"and add this line under [Service]:\nLoadCredential=sessions.password:/etc/redfleet/sessions.password", `"/etc/redfleet/sessions.password"`},
		{"tls", "Overrides tls for this group.", `"both"`},
		{"in_doubt", "Overrides in_doubt for this group.", `"close"`},
		{"prefer_local_reads", "Overrides prefer_local_reads for this group.", "true"},
		{"serve_stale_reads", "Overrides serve_stale_reads for this group.", "true"},
	}
}
