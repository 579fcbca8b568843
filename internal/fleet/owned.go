package fleet

import "strings"

// ownedDirective is a redis.conf directive that redfleet manages. A trailing "*" in name matches
// any suffix.
type ownedDirective struct {
	name string
	// instead is the advice that OwnedMessage appends. It may begin with notOffered.
	instead string
}

// notOffered prefixes the advice for a directive that is unsupported rather than managed.
const notOffered = "not offered: "

const (
	insteadPort      = "set port in the [[group]] instead"
	insteadAddress   = "set address and bind in the node's agent.toml instead"
	insteadPassword  = "set password in the [[group]] instead: one password is kept the same on every node"
	insteadRole      = "who is master is the sentinels' to say; use prefer in the [[group]] for the first one"
	insteadAnnounce  = "set announce in [group.sentinel] and address in the node's agent.toml instead"
	insteadDataDir   = "set data_dir in the node's agent.toml instead"
	insteadDataNames = "no key changes it: redfleet looks for the data under the engine's own names"
	insteadProtected = "no key changes it: it stays on, and stops nobody who has the group's password"
	insteadProcess   = "no key changes it: redfleet starts and watches the process and has to know it"
	insteadACL       = notOffered + "redfleet keeps the users, so that no node is locked out"
	insteadUsers     = notOffered + "redfleet manages the users; define each one in a [[group.user]] table instead"
	insteadCluster   = "set topology = \"cluster\" in the [[group]] instead"
	insteadTimeout   = "set node_timeout in [group.cluster] instead"
	insteadEndpoint  = "set announce in [group.cluster], and address or announce_hostname in the node's agent.toml instead"
	insteadSeats     = "no key changes it: each replica stays in the shard for which it was placed"
	insteadNoHeir    = notOffered + "each replica of a cluster has to be able to take over"
	insteadTLS       = "set tls and tls_port in the [[group]] instead"
	insteadSocket    = notOffered + "no key of agent.toml makes a socket; clients connect to the node's address and bind"
	insteadLog       = "set instance_log = \"file\" in the node's agent.toml instead, for a file beside the journal's"
	insteadInclude   = notOffered + "a file that redfleet does not see would escape its checks; write the directives themselves into [group.config]"
	insteadRename    = notOffered + "redfleet, its checks and Sentinel use the commands by their names"
	insteadAnnounced = notOffered + "clients ask the sentinels for the replicas, and would not be told of this one"
	insteadReplica   = "no key changes it: replicas stay read-only, and a new one is not promoted before it has caught up"
	insteadSentinel  = "set the keys of [group.sentinel] instead"
)

// ownedDirectives returns the directives that [group.config] may not set, with all aliases in Redis
// 6.2 to 8 and Valkey 8 to 9.
func ownedDirectives() []ownedDirective {
	return []ownedDirective{
		{"port", insteadPort},
		{"bind", insteadAddress},
		{"protected-mode", insteadProtected},
		{"unixsocket", insteadSocket},
		{"unixsocketperm", insteadSocket},
		{"unixsocketgroup", insteadSocket},
		{"requirepass", insteadPassword},
		{"masterauth", insteadPassword},
		{"primaryauth", insteadPassword},
		{"masteruser", insteadACL},
		{"primaryuser", insteadACL},
		{"aclfile", insteadUsers},
		{"user", insteadUsers},
		{"replicaof", insteadRole},
		{"slaveof", insteadRole},
		{"replica-announced", insteadAnnounced},
		{"replica-announce-port", insteadPort},
		{"slave-announce-port", insteadPort},
		{"replica-announce*", insteadAnnounce},
		{"slave-announce*", insteadAnnounce},
		{"replica-priority", insteadReplica},
		{"slave-priority", insteadReplica},
		{"replica-read-only", insteadReplica},
		{"slave-read-only", insteadReplica},
		{"dir", insteadDataDir},
		{"dbfilename", insteadDataNames},
		{"appenddirname", insteadDataNames},
		{"appendfilename", insteadDataNames},
		{"pidfile", insteadProcess},
		{"logfile", insteadLog},
		{"daemonize", insteadProcess},
		{"supervised", insteadProcess},
		{"loadmodule", notOffered + "modules are not supported yet"},
		{"include", insteadInclude},
		{"rename-command", insteadRename},
		{"sentinel", insteadSentinel},
		{"cluster-enabled", insteadCluster},
		{"cluster-config-file", insteadDataNames},
		{"cluster-node-timeout", insteadTimeout},
		{"cluster-port", insteadPort},
		{"cluster-announce*", insteadEndpoint},
		{"cluster-preferred-endpoint-type", insteadEndpoint},
		{"cluster-allow-replica-migration", insteadSeats},
		{"cluster-replica-no-failover", insteadNoHeir},
		{"cluster-slave-no-failover", insteadNoHeir},
		{"tls-*", insteadTLS},
	}
}

// OwnedDirective reports whether redfleet manages a directive, which a spec then may not set, and
// returns the advice for OwnedMessage. Case is ignored, as in Redis.
func OwnedDirective(name string) (useInstead string, owned bool) {
	name = strings.ToLower(name)
	for _, d := range ownedDirectives() {
		prefix, many := strings.CutSuffix(d.name, "*")
		if name == d.name || many && strings.HasPrefix(name, prefix) {
			return d.instead, true
		}
	}
	return "", false
}

// OwnedDirectives returns the managed names. A trailing "*" matches any suffix.
func OwnedDirectives() []string {
	list := ownedDirectives()
	names := make([]string, len(list))
	for i, d := range list {
		names[i] = d.name
	}
	return names
}

// OwnedMessage returns the error message for a spec that sets a managed directive.
func OwnedMessage(name, useInstead string) string {
	if strings.HasPrefix(useInstead, notOffered) {
		return name + " is " + useInstead
	}
	return "redfleet sets " + name + " itself; " + useInstead
}
