package distro

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/engine"
	"github.com/redfleet/redfleet/internal/fleet"
)

// refusedLive describes the live settings that prevent adoption on a node with the given host and
// bind.
func refusedLive(live map[string]string, host string, bind ...string) (why []string) {
	refuse := func(is bool, reason string) {
		if is {
			why = append(why, reason)
		}
	}
	refuse(live["requirepass"] == "", "it asks for no password; set requirepass and masterauth on every server first (CONFIG SET, CONFIG REWRITE)")
	announce := live["replica-announce-ip"]
	refuse(announce != "" && fleet.Host(announce) != fleet.Host(host), "it announces "+announce+" (replica-announce-ip), the node's agent "+host)
	port := live["replica-announce-port"]
	refuse(port != "" && port != "0" && port != live["port"], "it announces another port ("+port+") than it listens on")
	refuse(live["replica-read-only"] == "no", "its replicas take writes (replica-read-only no)")
	refuse(live["aclfile"] != "", "aclfile is set: ACL users cannot be adopted; define them in [[group.user]] after the adoption")
	refuse(live["masteruser"] != "", "masteruser is set: ACL users cannot be adopted; define them in [[group.user]] after the adoption")
	refuse(live["tls-port"] != "" && live["tls-port"] != "0", "it uses TLS, which cannot be adopted; set tls in the spec after the adoption")
	refuse(live["replica-announced"] == "no", "it hides from clients that ask the sentinels for replicas (replica-announced no), which redfleet's do not")
	priority := live["replica-priority"]
	refuse(priority == "0", "it is never to become the master (replica-priority 0), and redfleet's servers all may; "+
		"CONFIG SET replica-priority 100 and CONFIG REWRITE if it may too")
	why = append(why, refusedBind(live["bind"], host, bind)...)
	_, err := strconv.Atoi(live["port"])
	refuse(err != nil, "it does not tell its port")
	return why
}

// refusedBind refuses adoption if the instance would lose an explicitly bound address.
func refusedBind(live, host string, bind []string) []string {
	missing, _ := unheard(live, host, bind)
	if len(missing) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("it listens on %s too (bind), and after its move it would not: %stake it out of its own bind",
		strings.Join(missing, " and "), bindAdvice(append(addresses(host, bind), missing...)))}
}

func warnedBind(live, host string, bind []string) []string {
	if _, everywhere := unheard(live, host, bind); !everywhere {
		return nil
	}
	return []string{fmt.Sprintf("it listens on all addresses of the machine, and after its move on %s alone; "+
		"list others that clients use in bind in the node's agent.toml", strings.Join(addresses(host, bind), " and "))}
}

// warnedLive describes the live settings that the move drops, but that are not known to be needed.
func warnedLive(live map[string]string, host string, bind []string) (why []string) {
	why = warnedBind(live["bind"], host, bind)
	if p := live["replica-priority"]; p != "" && p != "0" && p != strconv.Itoa(usualPriority) {
		why = append(why, fmt.Sprintf("its replica-priority is %s, and after its move %d as on all servers, so the sentinels choose by the data alone", p, usualPriority))
	}
	return why
}

// usualPriority is the replica-priority of a promotable server.
const usualPriority = 100

// lost describes the settings that a spec cannot reproduce, because the engine would reject or
// alter their values.
func lost(own fleet.Directives, live map[string]string, verdict engine.Verdict) (why []string) {
	for _, name := range own.Names() {
		if s, takes := verdict.Settings[name]; !takes || s.Value != live[name] {
			why = append(why, fmt.Sprintf("its %s cannot be carried over as it is (%s); give it another value with CONFIG SET, and CONFIG REWRITE", name, live[name]))
		}
	}
	return why
}
