package relay

import (
	"strings"

	"github.com/redfleet/redfleet/internal/resp"
)

// scripts are those that clients may call by their hash. From Redis 7.0 on no replica has them, so each new master
// is given them before any command.
type scripts struct {
	bodies []string
	known  map[string]bool
	size   int
}

// Half of these is kept for SCRIPT LOAD: some clients make a new script for each call of EVAL.
const mostScripts, mostScriptBytes = 2000, 8 << 20

func (k *scripts) add(body []byte, share int) {
	if k.known[string(body)] || len(k.bodies) >= mostScripts/share || k.size+len(body) > mostScriptBytes/share || len(body) > largestShared {
		return
	}
	if k.known == nil {
		k.known = map[string]bool{}
	}
	text := string(body)
	k.bodies, k.known[text], k.size = append(k.bodies, text), true, k.size+len(text)
}

func (k *scripts) load(l *link) {
	for _, body := range k.bodies {
		l.tell(resp.Command("SCRIPT", "LOAD", body))
	}
}

func (s *session) script(c call) bool {
	switch known := &s.relay.scripts; {
	case s.Login.User != "": // it may lack the right, and the default user loads them
	case strings.HasPrefix(c.name, "eval") && len(c.args) > 2:
		known.add(c.args[1], 2)
	case c.name == "script" && c.sub() == "load" && len(c.args) == 3:
		known.add(c.args[2], 1)
	case c.name == "script" && c.sub() == "flush":
		*known = scripts{}
	}
	switch manages := !strings.HasPrefix(c.name, "eval"); {
	case manages && c.sub() == "debug":
		return s.replicate(call{name: "script debug"})
	case manages && c.sub() == "kill": // on a shared link it would wait behind the script
		s.forward(c.raw, anySlot, own)
		return true
	}
	return s.pass(c)
}

// loadScripts has the masters get them, and tells whether they have.
func (r *Relay) loadScripts() (have bool) {
	have = true
	for _, sh := range r.shards {
		if sh.master != nil && !sh.master.scripted && len(r.scripts.bodies) > 0 {
			l := r.sharedLink(linkKey{server: sh.master, login: login{In: true, Protocol: resp.V2}})
			have = have && l != nil && l.ready
		}
	}
	return have
}
