package relay

import (
	"container/list"
	"crypto/sha1"
	"encoding/binary"
	"encoding/hex"

	"github.com/redfleet/redfleet/proxy/luascan"
)

// Since Redis 7.0 scripts are not replicated, and client libraries assume that a script stays loaded for as long as
// their connection is open. The relay therefore caches the scripts that each user has sent, and loads one into a server
// before the first command that calls it by its hash. A user's scripts are loaded with that user's own login.

const (
	// maxScripts and maxScriptBytes bound the cache of one user. The least recently used script is evicted first.
	maxScripts, maxScriptBytes = 2000, 32 << 20
	// maxSentScripts bounds the hashes that are recorded for one session.
	maxSentScripts = 8192
)

type scriptHash [sha1.Size]byte

// short returns a prefix that is long enough to identify a script within a session.
func (h scriptHash) short() uint64 { return binary.BigEndian.Uint64(h[:]) }

func parseScriptHash(arg []byte) (h scriptHash, ok bool) {
	if len(arg) != hex.EncodedLen(len(h)) {
		return h, false
	}
	_, err := hex.Decode(h[:], arg)
	return h, err == nil
}

type script struct {
	hash  scriptHash
	body  string
	cache *scriptCache
	// evaluated is set if the script was ever sent with EVAL.
	evaluated bool
	// calls is set once checkScript has needed it.
	calls *luascan.Calls
}

// scriptCache holds the scripts of one user.
type scriptCache struct {
	// recent lists the scripts, least recently used first.
	recent list.List
	byHash map[scriptHash]*list.Element
	size   int
	// mayNotLoad is set when the user lacks the permission for SCRIPT LOAD. EVALSHA is then sent as EVAL, unless a
	// server has refused that too.
	mayNotLoad, mayNotEval bool
}

// get returns nil for an unknown script. The cache may be nil.
func (c *scriptCache) get(h scriptHash) *script {
	if c == nil || c.byHash[h] == nil {
		return nil
	}
	c.recent.MoveToBack(c.byHash[h])
	return c.byHash[h].Value.(*script)
}

func (c *scriptCache) bodies() (bodies []string) {
	for _, sc := range valuesOf[*script](&c.recent) {
		bodies = append(bodies, sc.body)
	}
	return bodies
}

// cacheScript adds a script to the cache of a user, whose name is empty for the default user.
func (r *Relay) cacheScript(user string, body []byte, evaluated bool) scriptHash {
	h, c := scriptHash(sha1.Sum(body)), r.scripts[user]
	if c == nil {
		c = &scriptCache{byHash: map[scriptHash]*list.Element{}}
		r.scripts[user] = c
	}
	if sc := c.get(h); sc != nil {
		sc.evaluated = sc.evaluated || evaluated
		return h
	}
	c.byHash[h] = c.recent.PushBack(&script{hash: h, body: string(body), cache: c, evaluated: evaluated})
	c.size += len(body)
	for c.recent.Len() > maxScripts || c.size > maxScriptBytes && c.recent.Len() > 1 {
		oldest := c.recent.Remove(c.recent.Front()).(*script)
		c.size -= len(oldest.body)
		delete(c.byHash, oldest.hash)
		for _, server := range r.servers {
			delete(server.scripts, oldest.hash)
		}
	}
	return h
}

// flushScripts forgets all scripts after a successful SCRIPT FLUSH.
func (r *Relay) flushScripts() {
	clear(r.scripts)
	for _, server := range r.servers {
		server.scripts = nil
	}
	for _, s := range r.allSessions() {
		s.Scripts = sentScripts{}
	}
}

// sentScripts records which scripts a client may expect to be loaded, even if they were evicted from the cache.
type sentScripts struct {
	Hashes map[uint64]bool
	// Incomplete means Hashes omits some scripts. Doubtful means a master has also changed since.
	Incomplete, Doubtful bool
}

// scriptFlags caches the script that a command carries, and returns the flags of a command that needs or removes some.
func (s *session) scriptFlags(c call) flags {
	var body []byte
	switch sub := c.name == "script"; {
	case c.name == "evalsha", c.name == "evalsha_ro", sub && c.sub() == "exists":
		return callsByHash
	case sub && c.sub() == "flush":
		return flushesScripts | exclusive
	case sub && c.sub() == "load" && len(c.args) == 3:
		body = c.args[2]
	case (c.name == "eval" || c.name == "eval_ro") && len(c.args) > 2:
		body = c.args[1]
	default:
		return 0
	}
	switch short, sent := s.relay.cacheScript(s.Login.User, body, c.name != "script").short(), &s.Scripts; {
	case sent.Hashes == nil:
		sent.Hashes = map[uint64]bool{short: true}
	case len(sent.Hashes) < maxSentScripts:
		sent.Hashes[short] = true
	case !sent.Hashes[short]:
		sent.Incomplete = true
	}
	return 0
}
