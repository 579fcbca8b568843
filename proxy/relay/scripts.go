package relay

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
)

func (s *session) handleScript(c call) bool {
	switch manages := !strings.HasPrefix(c.name, "eval"); {
	case manages && c.sub() == "debug":
		return s.refuseDirectOnly(call{name: "script debug"})
	case manages && c.sub() == "kill": // on a shared link it would wait behind the script
		return s.passOnDedicatedLink(c)
	case c.name == "script" && c.sub() == "exists" && len(s.relay.checked.wanted) > 0:
		c = s.relay.hideWantedScripts(c)
	}
	return s.passThrough(c)
}

// splitCommands yields the commands of a request: one, or those of a transaction.
func splitCommands(raw []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(raw) > 0 {
			command, used, _ := new(resp.Commands).Next(raw, len(raw), false)
			if used == 0 || !yield(command) {
				return
			}
			raw = raw[used:]
		}
	}
}

// hashArgs returns the arguments of a command that are hashes of scripts, and whether the command runs the script.
func hashArgs(command []byte) (hashes [][]byte, runs bool) {
	args := resp.Args(make([][]byte, 0, 2), command, 2)
	switch {
	case len(args) < 2:
	case bytes.EqualFold(args[0], []byte("evalsha")), bytes.EqualFold(args[0], []byte("evalsha_ro")):
		return args[1:], true
	case bytes.EqualFold(args[0], []byte("script")) && keyword(args[1]) == "exists":
		return resp.Args(nil, command, -1)[2:], false
	}
	return nil, false
}

// provideScripts reports whether a request can be sent, because the server has the scripts that it calls. If one cannot
// be provided although the client has sent it, the connection is closed: its library then sends the script again.
func (s *session) provideScripts(r *request, to *server) (ready bool) {
	var inline map[scriptHash]*script
	ready = true
	for command := range splitCommands(r.raw) {
		hashes, runs := hashArgs(command)
		for _, arg := range hashes {
			h, ok := parseScriptHash(arg)
			if !ok {
				continue
			}
			sc, as := s.findScript(h)
			switch loaded, requested := to.scripts[h]; {
			case loaded, slices.Contains(r.inlined, h):
			case sc == nil && runs && (s.Scripts.Hashes[h.short()] || s.Scripts.Doubtful):
				s.abandon(r)
				return true
			case sc == nil, sc.cache.mayNotLoad && (sc.cache.mayNotEval || !sc.evaluated):
			case sc.cache.mayNotLoad:
				if inline == nil {
					inline = map[scriptHash]*script{}
				}
				inline[h] = sc
			case requested:
				ready = false
			default:
				s.relay.loadScript(sc, linkKey{server: to, login: as, reads: s.Reads, secure: s.relay.tls.secure})
				ready = false
			}
		}
	}
	if inline != nil {
		s.inlineScripts(r, inline)
	}
	return ready
}

// findScript returns a cached script and the login that loads it. Every user may call those of the default user.
func (s *session) findScript(h scriptHash) (*script, login) {
	r := s.relay
	own := r.scripts[s.Login.User].get(h)
	if own == nil || own.cache.mayNotLoad {
		if shared := r.scripts[""].get(h); shared != nil && r.hasDefaultLogin() {
			return shared, defaultLogin()
		}
	}
	return own, s.Login
}

// inlineScripts replaces the first EVALSHA of each script in a request with the EVAL that it stands for.
func (s *session) inlineScripts(r *request, scripts map[scriptHash]*script) {
	var raw []byte
	for command := range splitCommands(r.raw) {
		if hashes, runs := hashArgs(command); runs {
			if h, _ := parseScriptHash(hashes[0]); scripts[h] != nil {
				args := resp.Args(nil, command, -1)
				args[0], args[1] = slices.Concat([]byte("EVAL"), args[0][len("evalsha"):]), []byte(scripts[h].body)
				command, r.inlined = resp.Command(args...), append(r.inlined, h)
				delete(scripts, h)
			}
		}
		raw = append(raw, command...)
	}
	s.rewrite(r, raw)
}

// updateScripts updates what is known of scripts from the last reply to a request.
func (s *session) updateScripts(r *request, reply []byte) {
	to := r.link.server
	if r.is(callsByHash) && bytes.Contains(reply, []byte("-NOSCRIPT No matching script")) {
		to.scripts = nil // they were flushed, but not through this proxy
		// The client may have sent the script since, to another shard. Libraries overlook an error inside EXEC.
		if s.relay.Cluster && r.is(runsTransaction) && s.Scripts.calledIn(r.raw) {
			s.abandon(r)
		}
		return
	}
	if kind, n, _ := resp.Head(reply); resp.Failed(reply) || r.is(runsTransaction) && (kind != '*' || n < 0) {
		return
	}
	for _, h := range r.inlined {
		to.setScript(h, true)
	}
	switch {
	case !r.is(flushesScripts):
	case to.master:
		s.relay.flushScripts()
	default: // a replica, whose master still has them
		to.scripts = nil
	}
}

// calledIn reports whether a request may call one of the scripts that the client has sent.
func (sent sentScripts) calledIn(raw []byte) bool {
	for command := range splitCommands(raw) {
		if hashes, runs := hashArgs(command); runs {
			if h, ok := parseScriptHash(hashes[0]); ok && (sent.Hashes[h.short()] || sent.Incomplete) {
				return true
			}
		}
	}
	return false
}

// detectEvalDenied keeps EVALSHA from being replaced with an EVAL that the user may not run.
func (s *session) detectEvalDenied(reply []byte) {
	if c := s.relay.scripts[s.Login.User]; c != nil && bytes.HasPrefix(reply, []byte("-NOPERM")) &&
		bytes.Contains(reply, []byte("'eval'")) {
		c.mayNotEval = true
	}
}

func (s *server) setScript(h scriptHash, loaded bool) {
	if s.scripts == nil {
		s.scripts = map[scriptHash]bool{}
	}
	s.scripts[h] = loaded
}

// loadScript sends SCRIPT LOAD, unless the link is not ready yet.
func (r *Relay) loadScript(sc *script, key linkKey) {
	if len(sc.body) > maxSharedSize { // the server may close the link, which therefore carries no client's commands
		key.lane = 1
	}
	l, to := r.sharedLink(key), key.server
	if l == nil || !l.ready {
		return
	}
	to.setScript(sc.hash, false)
	l.loadsScripts = true
	l.sendInternal(resp.Command("SCRIPT", "LOAD", sc.body)).finish = func(reply []byte) []byte {
		code, _, _ := strings.Cut(resp.Text(reply), " ")
		if !resp.Failed(reply) || code == "ERR" { // an invalid script later gets NOSCRIPT, as on a server
			to.setScript(sc.hash, true)
			r.work.changed = true
			return nil
		}
		delete(to.scripts, sc.hash)
		if code == "NOPERM" {
			sc.cache.mayNotLoad, r.work.changed = true, true
		}
		return nil
	}
}

// maxPreloadBytes bounds how long a new master compiles scripts that no client may call.
const maxPreloadBytes = 8 << 20

// preloadScripts loads the default user's most recently used scripts into the masters, since
// clients of other proxies may call them too. It reports whether all are loaded.
func (r *Relay) preloadScripts() (done bool) {
	c := r.scripts[""]
	if done = true; c == nil || !r.hasDefaultLogin() {
		return done
	}
	for _, sh := range r.shards {
		for e, size := c.recent.Back(), 0; e != nil && sh.master != nil; e = e.Prev() {
			sc := e.Value.(*script)
			if size += len(sc.body); size > maxPreloadBytes {
				break
			}
			loaded, requested := sh.master.scripts[sc.hash]
			if done = done && loaded; !requested {
				r.loadScript(sc, linkKey{server: sh.master, login: defaultLogin(), secure: r.tls.secure})
			}
		}
	}
	return done
}
