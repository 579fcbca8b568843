package fleet

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
)

// Protocol numbers what the daemons of this version understand. Agents and proxies report it, and the leader publishes
// it in the flags of its lease. It is also the newest spec format. Raise it once in a release that adds a setting which
// an older daemon would ignore.
const Protocol = 7

// OldestProtocol is that of 0.6.0, the oldest release that this version can run beside.
const OldestProtocol = 6

// WhyTooOld returns why a node's agent would ignore a setting of g, or "".
func (g GroupSpec) WhyTooOld(r Report) string {
	key := g.NewerKey(r.Protocol)
	if key == "" {
		return ""
	}
	return "the group has " + key + ", and the agent on " + r.Node + " runs an older version: upgrade it first"
}

// before060 matches the versions of releases before 0.6.0. A build after a release has that release's number and a
// suffix, so one of 0.6.0 can be named 0.5.0+git….
var before060 = regexp.MustCompile(`^(0\.[0-4][.~]|0\.5\.0$)`)

// UnsupportedDaemons names the running daemons of releases before 0.6.0, which this version cannot run beside. It needs
// the whole fleet's records, because a leader of 0.6.0 leaves the agents' versions out of a group's.
func (st State) UnsupportedDaemons() (names []string) {
	if st.UnsupportedLeader {
		names = append(names, "coordinator "+*st.Leader)
	}
	for _, node := range slices.Sorted(maps.Keys(st.Reports)) {
		if r := st.Reports[node]; r.Alive && r.Problem == "" && r.Report.Protocol == 0 && r.Report.Version == "" {
			names = append(names, "the agent on "+node)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(st.Proxies)) {
		if r := st.Proxies[name]; r.Alive && r.Report.Protocol == 0 && before060.MatchString(r.Report.Version) {
			names = append(names, "proxy "+name)
		}
	}
	return names
}

// The programs of 0.6.0 take a daemon whose report lacks these flags for an older one, and refuse to give it the
// corresponding features. This version only writes them.
const (
	agentFlags = `"knows_tls":true,"knows_secure_site":true,"knows_lost_after":true,"knows_synchronous":true,` +
		`"knows_stats":true,"knows_modules":true,"knows_socket":true,"knows_spare_checks":true,` +
		`"knows_secure_adoption":true,"knows_default_user":true,"knows_sentinel_access":true,` +
		`"knows_fault_responses":true,"knows_cutover":true`
	proxyFlags = `"knows_default_user":true,"knows_synchronous":true,"knows_samples":true,"knows_cutover":true`
)

// MarshalJSON adds the flags that 0.6.0 reads.
func (r Report) MarshalJSON() ([]byte, error) {
	type plain Report
	return marshalWithFlags(plain(r), agentFlags)
}

// MarshalJSON adds the flags that 0.6.0 reads.
func (r ProxyReport) MarshalJSON() ([]byte, error) {
	type plain ProxyReport
	return marshalWithFlags(plain(r), proxyFlags)
}

func marshalWithFlags(report any, flags string) ([]byte, error) {
	object, err := json.Marshal(report)
	if err != nil {
		return nil, err
	}
	return append(object[:len(object)-1], ","+flags+"}"...), nil
}
