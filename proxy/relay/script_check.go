package relay

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/luascan"
)

// A script runs on one master, where KEYS, SCAN and the like silently cover only that shard. A client that uses a
// hash tag has chosen the shard. Without one it expects a single server, so the relay reads the script and refuses it.

// maxFunctions bounds checkedScripts.functions, where each entry has a copy of its library.
const maxFunctions = 256

// recheckAfter is how long a function with keys stays allowed. Reading the libraries before each call would halve the speed.
const recheckAfter = 10 * time.Second

// checkedScripts is what a relay keeps between such checks.
type checkedScripts struct {
	// wanted has the hashes that were refused because the relay lacks their source.
	wanted map[scriptHash]bool
	// functions has the last result for each function, by its registered name.
	functions map[string]checkedFunction
	// allowed has the time of the last check of each function with keys that was not refused.
	allowed map[functionUse]time.Time
}

// functionUse includes the user, who may lack the permission to read the libraries.
type functionUse struct{ user, name string }

// checkedFunction is what a function calls in one version of its library.
type checkedFunction struct {
	library string
	calls   luascan.Calls
}

// checkScript returns the error for a script that would see only one shard, and "" for any other command. If known is
// false, the command must wait.
func (s *session) checkScript(c call) (errText string, known bool) {
	if !s.relay.Cluster {
		return "", true
	}
	var calls luascan.Calls
	switch c.name {
	case "eval", "eval_ro", "evalsha", "evalsha_ro":
		if lacksKey(c) {
			calls, errText = s.scriptCalls(c)
		} else if lacksHashTag(c) {
			calls, errText = s.scriptCalls(c)
			calls = calls.Direct() // most such scripts are harmless, and their data can look like a command
		}
	case "fcall", "fcall_ro":
		if calls, errText, known = s.checkFunction(c); !known {
			return "", false
		}
	case "function":
		clear(s.relay.checked.allowed)
	}
	if name := calls.WholeDatabase(c.args[min(3, len(c.args)):]); name != "" {
		errText = fmt.Sprintf("ERR redfleet proxy: this script calls %s, which would cover only one shard of the "+
			"cluster; send %[1]s as a command, or declare a key with a hash tag to choose the shard", name)
	}
	return errText, true
}

// checkFunction examines the function of an FCALL. If known is false, it has requested the libraries.
func (s *session) checkFunction(c call) (_ luascan.Calls, errText string, known bool) {
	r, libraries := s.relay, s.libraries
	s.libraries = nil
	if !lacksKey(c) && !lacksHashTag(c) {
		return luascan.Calls{}, "", true
	}
	use := functionUse{s.Login.User, string(c.args[1])}
	if libraries == nil {
		if !lacksKey(c) && r.checked.stillAllowed(use, r.now) {
			return luascan.Calls{}, "", true
		}
		s.requestLibraries(r.slotOf(c))
		return luascan.Calls{}, "", false
	}
	calls, errText := r.checked.functionCalls(libraries, use.name)
	if lacksKey(c) {
		return calls, errText, true
	}
	// Most functions with keys are harmless, so one that cannot be read may run.
	r.checked.setAllowed(use, calls.Direct().WholeDatabase(nil) == "", r.now)
	return calls.Direct(), "", true
}

// stillAllowed reports whether a function needs no check now. Only one of many callers is told to repeat a check.
func (cs *checkedScripts) stillAllowed(use functionUse, now time.Time) bool {
	last, allowed := cs.allowed[use]
	if allowed && now.Sub(last) >= recheckAfter {
		cs.allowed[use] = now
		return false
	}
	return allowed
}

func (cs *checkedScripts) setAllowed(use functionUse, allowed bool, now time.Time) {
	if !allowed {
		delete(cs.allowed, use)
		return
	}
	if len(cs.allowed) == 0 || len(cs.allowed) >= maxScripts {
		cs.allowed = map[functionUse]time.Time{}
	}
	cs.allowed[use] = now
}

// lacksHashTag reports whether a script call has keys or arguments, none of which has a hash tag.
func lacksHashTag(c call) bool {
	return len(c.args) > 3 && !slices.ContainsFunc(c.args[3:], hasHashTag)
}

func hasHashTag(arg []byte) bool {
	_, rest, _ := bytes.Cut(arg, []byte("{"))
	return bytes.IndexByte(rest, '}') > 0
}

// lacksKey reports whether a script call has no key, or in its place a pattern without a hash tag.
func lacksKey(c call) bool {
	if len(c.args) < 3 {
		return false
	}
	keys, err := strconv.Atoi(string(c.args[2]))
	if keys > 0 && len(c.args) > 3 {
		return bytes.HasSuffix(c.args[3], []byte("*")) && !hasHashTag(c.args[3])
	}
	return err == nil && keys == 0
}

// scriptCalls examines the script of an EVAL or EVALSHA. Servers do not reveal the source of a hash, so a client that
// declares no key has to send it again.
func (s *session) scriptCalls(c call) (_ luascan.Calls, errText string) {
	r := s.relay
	h, valid := parseScriptHash(c.args[1])
	if !strings.HasPrefix(c.name, "evalsha") {
		h, valid = r.cacheScript(s.Login.User, c.args[1], true), true
	}
	if sc := r.anyScript(h); sc != nil {
		if sc.calls == nil {
			sc.calls = new(luascan.Script(sc.body))
		}
		return *sc.calls, ""
	}
	refusedElsewhere := !valid || s.Scripts.Hashes[h.short()] || s.Scripts.Doubtful // by the server or by provideScripts
	if refusedElsewhere || !lacksKey(c) {
		return luascan.Calls{}, ""
	}
	if len(r.checked.wanted) == 0 || len(r.checked.wanted) >= maxScripts {
		r.checked.wanted = map[scriptHash]bool{}
	}
	r.checked.wanted[h] = true
	return luascan.Calls{}, "NOSCRIPT No matching script. Please use EVAL."
}

// anyScript returns a script from the cache of any user, or nil.
func (r *Relay) anyScript(h scriptHash) *script {
	for _, c := range r.scripts {
		if sc := c.get(h); sc != nil {
			return sc
		}
	}
	return nil
}

// hideWantedScripts makes SCRIPT EXISTS deny the scripts that got NOSCRIPT, so that the client loads them.
func (r *Relay) hideWantedScripts(c call) call {
	args := slices.Clone(c.args)
	for i, arg := range args {
		if h, valid := parseScriptHash(arg); valid && r.checked.wanted[h] && r.anyScript(h) == nil {
			args[i] = bytes.Repeat([]byte("0"), len(arg))
		}
	}
	return call{c.name, resp.Command(args...), args}
}

// requestLibraries reads the functions of the server that will run a call, with the client's own login. Any other
// connection can have replaced them.
func (s *session) requestLibraries(slot int) {
	r := s.forward(resp.Command("FUNCTION", "LIST", "WITHCODE"), slot, shared|repeatable|exclusive)
	r.finish = func(reply []byte) []byte {
		s.libraries = bytes.Clone(reply)
		s.markDirty()
		return nil
	}
}

// functionCalls examines a function in a reply to FUNCTION LIST. It leaves an unknown one to the server.
func (cs *checkedScripts) functionCalls(libraries []byte, name string) (_ luascan.Calls, errText string) {
	switch text := resp.Text(libraries); {
	case strings.HasPrefix(text, "NOPERM"):
		return luascan.Calls{}, "NOPERM redfleet proxy: on a cluster, a function without keys is checked before it " +
			"runs; declare a key, or grant this user +function|list"
	case resp.Failed(libraries):
		return luascan.Calls{}, text
	}
	for _, library := range resp.Items(libraries) {
		for _, function := range resp.Items(field(library, "functions")) {
			if registered := resp.Text(field(function, "name")); strings.EqualFold(registered, name) { // as servers do
				return cs.scanFunction(resp.Text(field(library, "library_code")), registered), ""
			}
		}
	}
	return luascan.Calls{}, ""
}

// scanFunction reads a library again only if its source has changed, because that delays all clients.
func (cs *checkedScripts) scanFunction(library, name string) luascan.Calls {
	if last := cs.functions[name]; last.library == library {
		return last.calls
	}
	if len(cs.functions) == 0 || len(cs.functions) >= maxFunctions {
		cs.functions = map[string]checkedFunction{}
	}
	cs.functions[name] = checkedFunction{library, luascan.Function(library, name)}
	return cs.functions[name].calls
}

// field returns the value of a name in a map, which is a flat array in RESP2.
func field(reply []byte, name string) []byte {
	for pair := range slices.Chunk(fieldsOf(reply), 2) {
		if resp.Text(pair[0]) == name {
			return pair[len(pair)-1]
		}
	}
	return nil
}
