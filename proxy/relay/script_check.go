package relay

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/resp"
	"github.com/redfleet/redfleet/proxy/luascan"
)

// A script runs on one master, where KEYS, SCAN and the like silently cover only that shard. A client that uses a
// hash tag has chosen the shard. Without one it expects a single server, so the relay reads the script and refuses it.

// maxFunctions bounds checkedScripts.functions, where each entry has a copy of its library.
const maxFunctions = 256

// checkedScripts is what a relay keeps between such checks.
type checkedScripts struct {
	// wanted has the hashes that were refused because the relay lacks their source.
	wanted map[scriptHash]bool
	// functions has the last result for each function, by its registered name.
	functions map[string]checkedFunction
}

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
		} else if len(c.args) > 3 && !slices.ContainsFunc(c.args[3:], hasHashTag) {
			calls, errText = s.scriptCalls(c)
			calls = calls.Direct() // most such scripts are harmless, and their data can look like a command
		}
	case "fcall", "fcall_ro":
		if !lacksKey(c) {
			break
		}
		if s.libraries == nil {
			s.requestLibraries()
			return "", false
		}
		calls, errText = s.relay.checked.functionCalls(s.libraries, string(c.args[1]))
		s.libraries = nil
	}
	if name := calls.WholeDatabase(c.args[min(3, len(c.args)):]); name != "" {
		errText = fmt.Sprintf("ERR redfleet proxy: this script calls %s, which would cover only one shard of the "+
			"cluster; send %[1]s as a command, or declare a key with a hash tag to choose the shard", name)
	}
	return errText, true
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

// requestLibraries reads the functions before each call, with the client's own login. Any other connection can have
// replaced them.
func (s *session) requestLibraries() {
	r := s.forward(resp.Command("FUNCTION", "LIST", "WITHCODE"), anySlot, shared|repeatable|exclusive)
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
