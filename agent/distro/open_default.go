package distro

import (
	"fmt"
	"slices"
	"strings"
)

// refusedOpen describes why a server without a password cannot be adopted: more clients could reach it after its move, at
// the addresses in bind.
func refusedOpen(set settings, live map[string]string, bind []string) (why []string) {
	if !set.password.IsZero() {
		why = append(why, "it requires no password, but its file has one: run CONFIG SET requirepass \"\" and CONFIG REWRITE")
	}
	if live["protected-mode"] == "yes" {
		why = append(why, "it has no password and is in protected mode, which replicas on other hosts cannot pass: "+
			"set requirepass and masterauth (CONFIG SET, CONFIG REWRITE); its clients must then send that password")
	}
	listens := addresses("", strings.Fields(strings.ReplaceAll(" "+live["bind"], " -", " ")))
	everywhere := live["bind"] == "" || slices.ContainsFunc(listens, func(a string) bool { return slices.Contains(wildcards(), a) })
	more := slices.DeleteFunc(slices.Clone(bind), func(a string) bool { return everywhere || slices.Contains(listens, a) })
	if len(more) > 0 {
		why = append(why, fmt.Sprintf("it has no password, and would also listen on %s after its move: remove that from bind in "+
			"the node's agent.toml, and restart redfleet-agent", strings.Join(more, " and ")))
	}
	return why
}
