package specfile

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// A keyNote documents one key of a settings file. If the key is unset, example is written as a
// comment. It is usually the default.
type keyNote struct {
	key, text, example string
}

// CommentedAgent renders c as an agent.toml that ReadAgent can read back. Every key is documented,
// and unset keys are commented out.
func CommentedAgent(c AgentConfig) string {
	notes := agentNotes()
	if c.Node != "" { // the packaged file keeps its text: any change makes dpkg prompt on every node during an upgrade
		notes[len(notes)-1] = keyNote{"labels", "Labels of this node. A group with place.labels is placed only on nodes that have them.", `rack = "12"`}
	}
	return "# The agent of this machine: what is true of it alone. What the fleet runs is in the\n" +
		"# spec. After a change: systemctl restart redfleet-agent (no instance is touched).\n" +
		commented(reflect.ValueOf(c), notes)
}

// CommentedCoordinator is like CommentedAgent, for coordinator.toml.
func CommentedCoordinator(c CoordinatorConfig) string {
	return "# A coordinator: it elects, plans and verifies. Any number of machines can run one;\n" +
		"# one leads. After a change: systemctl restart redfleet-coordinator.\n" +
		commented(reflect.ValueOf(c), coordinatorNotes()) + commentedReceivers(c.Notify)
}

func agentNotes() []keyNote {
	return []keyNote{
		{"fleet", "The fleet that this machine belongs to. Required.", `"shop"`},
		{"node", "This machine's name in the fleet and in its spec: lower-case letters, digits and\nhyphens. Required; no other machine of the fleet may have it.", `"n1"`},
		{"address", "The one IP address at which the other machines reach this one: its instances\nlisten on it and announce it. Required.", `"10.0.0.11"`},
		{"announce_hostname", "The host name that is announced instead, in groups whose spec says\nannounce = \"hostname\".", `"n1.example.com"`},
		{"bind", "The addresses on which instances listen. Default: address alone.", `["10.0.0.11", "127.0.0.1"]`},
		{"http", "Where Consul asks this agent which roles its instances have. Default: port 6480\nof address.", `"10.0.0.11:6480"`},
		{"https", "Serve the metrics there by TLS alone, under the fleet's CA. It needs a group with TLS\non this machine.", "true"},
		{"zone", "Where the machine stands (a rack, a power supply, an availability zone): elections\nspread over zones.", `"rack-1"`},
		{"priority", "Which machine is rather a master, lower first: 1 to 1000.", "100"},
		{"key_file", "The fleet's key, which opens the passwords. It must be root's alone (mode 0600).", `"/etc/redfleet/fleet.key"`},
		{"data_dir", "Where each instance has a folder for its files and data.", `"/var/lib/redfleet"`},
		{"state_dir", "Where the agent keeps what it must know after a restart. Default: state in\ndata_dir.", `"/var/lib/redfleet/state"`},
		{"templates_dir", "A folder with templates that override the built-in ones.", `"/etc/redfleet/templates"`},
		{"redis_server", "The engines' programs. Default: found in PATH.", `"/usr/bin/redis-server"`},
		{"valkey_server", "", `"/usr/bin/valkey-server"`},
		{"engines_dir", "Where engines lie side by side, for groups whose spec names a version: each as\nNAME-VERSION/bin/NAME-server.", `"/opt/redfleet/engines"`},
		{"modules_dir", "The directory with your own modules, each as NAME.so. It is searched before those of\nthe packages. Only root may have write access.", `"/opt/redfleet/modules"`},
		{"supervisor", "Who runs the instances: \"systemd\" as units of their own, or \"process\" where there\nis no systemd.", `"systemd"`},
		{"user", "The system user that the instances run as.", `"redfleet"`},
		{"instance_log", "Where the instances log to: \"journal\", or \"file\" for /var/log/redfleet/INSTANCE.log.", `"journal"`},
		{"preflight_ignore", "Checks of redfleet preflight, by name, whose errors do not keep the agent from\ninstalling an instance.", `["hugepages"]`},
		{"log_level", "What the agent logs: debug, info, warn or error; as text or json.", `"info"`},
		{"log_format", "", `"text"`},
		{"consul.address", "Consul: the agent on this machine, as host:port or a URL (http, https, unix).", `"127.0.0.1:8500"`},
		{"consul.token_file", "The file with this agent's ACL token, which other users may not read. The token\nitself never stands in this file.", `"/etc/redfleet/consul.token"`},
		{"consul.auth_file", "Where a proxy before Consul asks for a user and a password: the file with them, as\nuser:password, which other users may not read.", `"/etc/redfleet/consul.auth"`},
		{"consul.ca_file", "Where Consul's certificate is signed by an authority of your own: its certificate. Where\nConsul asks for a certificate too: the daemon's own, with its key. Where the name in\nConsul's certificate is not that of its address: that name.", `"/etc/redfleet/consul-ca.pem"`},
		{"consul.cert_file", "", `"/etc/redfleet/consul-client.pem"`},
		{"consul.key_file", "", `"/etc/redfleet/consul-client.key"`},
		{"consul.server_name", "", `"server.dc1.consul"`},
		{"labels", "Facts about the machine, for people; the agent reports them.", `rack = "12"`},
	}
}

func coordinatorNotes() []keyNote {
	return slices.Concat([]keyNote{
		{"fleet", "The fleet to coordinate. Required.", `"shop"`},
		{"name", "What this coordinator is called in the lease and the events. Required.", `"n1"`},
		{"key_file", "The fleet's key, which seals and opens the passwords. It must be root's alone.", `"/etc/redfleet/fleet.key"`},
		{"lease_ttl", "How long a coordinator that is gone keeps its lease: 10s to 60s. Another one leads\nafter that time, at the latest after twice as long.", `"15s"`},
		{"http", "Where it serves the page and the API, or \"off\". Unless Consul's ACL keeps strangers from\nchanging the fleet, it takes this port of 127.0.0.1 instead.", `"127.0.0.1:6482"`},
		{"metrics", "Where it serves the fleet's metrics to anybody who asks, or \"off\".", `"127.0.0.1:6483"`},
		{"https", "Serve both by TLS alone, under the fleet's CA; the certificate has the address, and\nthese names.", "true"},
		{"https_names", "", `["redfleet.example.com"]`},
		{"log_level", "What it logs: debug, info, warn or error; as text or json.", `"info"`},
		{"log_format", "", `"text"`},
		{"journal", "Under systemd each of the fleet's events goes to the journal, with fields such as\nREDFLEET_GROUP. With false it logs its own events alone, as plain lines.", "true"},
	}, consulNotes("coordinator"), []keyNote{
		{"backup.s3_credentials_file", "For groups whose spec has their backups go to S3: a file as ~/.aws/credentials.", `"/etc/redfleet/backup.s3"`},
		{"backup.s3_role", "With true, the host's instance role or web identity is used instead of that file.", "false"},
		{"backup.ssh_key_file", "For those that go by ssh: a private key without a passphrase, and the keys of the hosts.", `"/etc/redfleet/backup.key"`},
		{"backup.known_hosts_file", "", `"/etc/redfleet/known_hosts"`},
		{"backup.spool_dir", "Where a backup lies on its way to the store, and unpacked while it is proven.", `"/var/cache/redfleet-coordinator"`},
	})
}

// consulNotes returns the [consul] notes for a daemon whose token file is named after it.
func consulNotes(daemon string) []keyNote {
	return []keyNote{
		{"consul.address", "Consul: the agent on this machine, as host:port or a URL (http, https, unix).", `"127.0.0.1:8500"`},
		{"consul.token_file", "The file with the " + daemon + "'s ACL token, which other users may not read.", `"/etc/redfleet/` + daemon + `.token"`},
		{"consul.auth_file", "Where a proxy before Consul asks for a user and a password: the file with them, as\nuser:password, which other users may not read.", `"/etc/redfleet/consul.auth"`},
		{"consul.ca_file", "Where Consul's certificate is signed by an authority of your own: its certificate. Where\nConsul asks for a certificate too: the daemon's own, with its key. Where the name in\nConsul's certificate is not that of its address: that name.", `"/etc/redfleet/consul-ca.pem"`},
		{"consul.cert_file", "", `"/etc/redfleet/consul-client.pem"`},
		{"consul.key_file", "", `"/etc/redfleet/consul-client.key"`},
		{"consul.server_name", "", `"server.dc1.consul"`},
	}
}

// commented renders the keys in the order of notes. TOML requires dotted keys and maps to come last
// in notes.
func commented(v reflect.Value, notes []keyNote) string {
	var b strings.Builder
	table := ""
	for _, n := range notes {
		field := fieldAt(v, n.key)
		if field.Kind() == reflect.Map {
			b.WriteString(mapText(n, field))
			continue
		}
		name := n.key
		if t, key, found := strings.Cut(n.key, "."); found {
			name = key
			if t != table {
				table = t
				if (t == BackupTable || t == ProxyTable) && fieldAt(v, t).IsZero() { // the table is optional
					b.WriteString("\n# [" + t + "]")
				} else {
					fmt.Fprintf(&b, "\n[%s]", t)
				}
			}
		}
		b.WriteString(asComment(n.text))
		if field.IsZero() {
			fmt.Fprintf(&b, "# %s = %s\n", name, n.example)
		} else {
			fmt.Fprintf(&b, "%s = %s\n", name, literal(field))
		}
	}
	return b.String()
}

// asComment formats text as a TOML comment preceded by a blank line.
func asComment(text string) string {
	if text == "" {
		return ""
	}
	return "\n# " + strings.ReplaceAll(text, "\n", "\n# ") + "\n"
}

func mapText(n keyNote, field reflect.Value) string {
	if field.Len() == 0 {
		return asComment(n.text) + "# [" + n.key + "]\n# " + n.example + "\n"
	}
	values, _ := field.Interface().(map[string]string)
	var b strings.Builder
	b.WriteString(asComment(n.text) + "[" + n.key + "]\n")
	for _, key := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(&b, "%s = %s\n", quoted(key), quoted(values[key]))
	}
	return b.String()
}

// fieldAt returns the struct field for a dotted key such as consul.address.
func fieldAt(v reflect.Value, key string) reflect.Value {
	for part := range strings.SplitSeq(key, ".") {
		v = v.Field(fieldsOf(v.Type())[part])
	}
	return v
}

// literal formats v as a TOML value.
func literal(v reflect.Value) string {
	if d, ok := v.Interface().(fleet.Duration); ok {
		return quoted(d.String())
	}
	switch v.Kind() {
	case reflect.String:
		return quoted(v.String())
	case reflect.Pointer:
		return literal(v.Elem())
	case reflect.Slice:
		items := make([]string, v.Len())
		for i := range items {
			items[i] = literal(v.Index(i))
		}
		return "[" + strings.Join(items, ", ") + "]"
	default: // a number or a boolean
		return fmt.Sprint(v.Interface())
	}
}

// quoted returns s as a TOML basic string, which lacks Go's \x escape.
func quoted(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteRune('\\')
			b.WriteRune(r)
		case strconv.IsPrint(r):
			b.WriteRune(r)
		default:
			fmt.Fprintf(&b, `\U%08X`, r)
		}
	}
	b.WriteByte('"')
	return b.String()
}
