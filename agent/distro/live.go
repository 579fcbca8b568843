package distro

import (
	"fmt"
	"strconv"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
)

// refusedLive describes the live settings that prevent adoption.
func refusedLive(live map[string]string) (why []string) {
	refuse := func(is bool, reason string) {
		if is {
			why = append(why, reason)
		}
	}
	port := live["replica-announce-port"]
	refuse(port != "" && port != "0" && port != live["port"], "it announces a different port ("+port+") than it listens on; "+
		"if clients can reach its own port, run CONFIG SET replica-announce-port 0 and CONFIG REWRITE; they are then given that port")
	refuse(live["replica-read-only"] == "no", "its replicas accept writes (replica-read-only no): run CONFIG SET "+
		"replica-read-only yes and CONFIG REWRITE; clients that write to a replica then get errors")
	refuse(live["replica-announced"] == "no", "it is hidden from the sentinels' replica lists (replica-announced no): run "+
		"CONFIG SET replica-announced yes and CONFIG REWRITE; clients that read from replicas then also use this one")
	priority := live["replica-priority"]
	refuse(priority == "0", "it can never be promoted (replica-priority 0), but redfleet requires that all servers can; to allow it, "+
		"run CONFIG SET replica-priority 100 and CONFIG REWRITE")
	_, err := strconv.Atoi(live["port"])
	refuse(err != nil, "it does not report its port")
	return why
}

// warnedLive describes the live settings that the move drops, but that are not known to be needed.
func warnedLive(live map[string]string) (why []string) {
	if p := live["replica-priority"]; p != "" && p != "0" && p != strconv.Itoa(defaultPriority) {
		why = append(why, fmt.Sprintf("its replica-priority is %s, but will be %d after its move as on all servers, so the sentinels "+
			"will choose by replication offset only", p, defaultPriority))
	}
	return why
}

// defaultPriority is the replica-priority of a promotable server.
const defaultPriority = 100

// unreproducible describes the settings that a spec cannot reproduce, because the engine would reject or
// alter their values.
func unreproducible(own fleet.Directives, live map[string]string, verdict engine.Verdict) (why []string) {
	for _, name := range own.Names() {
		if s, takes := verdict.Settings[name]; !takes || s.Value != live[name] {
			why = append(why, fmt.Sprintf("its %s cannot be carried over unchanged (%s); set another value with CONFIG SET and CONFIG REWRITE", name, live[name]))
		}
	}
	return why
}
