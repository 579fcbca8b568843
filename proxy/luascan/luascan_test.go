package luascan_test

import (
	"bytes"
	"testing"

	"github.com/redfleet/redfleet/proxy/luascan"
)

func TestScript(t *testing.T) {
	for name, c := range map[string]struct{ source, args, want string }{
		"keys":               {`for _, k in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', k) end`, "", "KEYS"},
		"scan":               {"return server.pcall ( \"scan\" ,\n 0)", "", "SCAN"},
		"long string":        {`return redis.call([==[DbSize]==])`, "", "DBSIZE"},
		"no parentheses":     {`return redis.call'randomkey'`, "", "RANDOMKEY"},
		"alias":              {`local r = redis.call return r('flushdb')`, "", "FLUSHDB"},
		"index":              {`return redis['call']('flushall')`, "", "FLUSHALL"},
		"variable":           {`local name = 'keys' return redis.call(name, '*')`, "", "KEYS"},
		"protected":          {`return pcall(redis.call, 'keys', '*')`, "", "KEYS"},
		"argument":           {`return redis.call(unpack(ARGV))`, "keys *", "KEYS"},
		"after a quote":      {`local a = "it's -- \"" return redis.call('keys', a)`, "", "KEYS"},
		"with a shebang":     {"#!lua flags=no-writes\nreturn redis.call('keys', '*')", "", "KEYS"},
		"other argument":     {`return redis.call(unpack(ARGV))`, "get randomkeys", ""},
		"argument as data":   {`return redis.call('publish', 'jobs', ARGV[1])`, "scan", ""},
		"Lua's pcall":        {`local ok, job = pcall(cjson.decode, ARGV[1]) return job['keys']`, "{} scan", ""},
		"call as data":       {`local call = ARGV[1] return redis.call('publish', 'call', call)`, "scan", ""},
		"alias named call":   {`local call = redis.call return call('keys', '*')`, "", "KEYS"},
		"the table KEYS":     {`return {KEYS[1], #KEYS}`, "", ""},
		"literal as data":    {`return {'keys', redis.call('get', 'scan')}`, "", ""},
		"commands of a key":  {`redis.call('hkeys', 'h') return redis.call('sscan', 's', 0)`, "", ""},
		"comments":           {"-- redis.call('keys', '*')\n--[[ \n redis.call('scan', 0) ]] return 1", "", ""},
		"text of a message":  {`return "never use redis.call('keys', '*')"`, "", ""},
		"unfinished literal": {`return redis.call('`, "", ""},
	} {
		if got := luascan.Script(c.source).WholeDatabase(bytes.Fields([]byte(c.args))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFunction(t *testing.T) {
	const library = `#!lua name=cache
local LIST, limit = 'scan', 10
local function list(pattern) if pattern then return redis.call('keys', pattern) end end
local function clear(_, args) for _, k in ipairs(list(args[1])) do redis.call('del', k) end end
local util = {}
function util.size() return redis.call('dbsize') end
local version = function() return limit end
redis.register_function('clear', clear)
redis.register_function('version', version) redis.register_function('time', function() return redis.call('time') end)
redis.register_function{function_name = 'size', callback = function() return util.size() end, flags = {'no-writes'}}
redis.register_function('walk', function() return redis.call(LIST, 0) end)
for i = 1, 2 do redis.register_function('computed' .. i, clear) end`
	for name, want := range map[string]string{
		"clear": "KEYS", "version": "", "time": "", "size": "DBSIZE", "walk": "SCAN", "computed1": "KEYS",
	} {
		if got := luascan.Function(library, name).WholeDatabase(nil); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
