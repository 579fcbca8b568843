//go:build long

package workloads

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// runScript runs its arguments as a command.
	runScript = "return redis.pcall(unpack(ARGV))"
	// stepsPerEpoch is how long a set of keys is used. Later steps leave it alone, so a difference stays visible.
	stepsPerEpoch = 400
)

// library returns a function library whose function run_NAME runs its arguments as a command. Engines free a library
// differently if it has more than 64 functions.
func library(name string, functions int) string {
	return fmt.Sprintf(`#!lua name=%s
redis.register_function('run_%[1]s', function(_, args) return redis.pcall(unpack(args)) end)
for i = 2, %d do redis.register_function('%[1]s_' .. i, function() return i end) end`, name, functions)
}

// application describes what the generated commands have to suit.
type application struct {
	engine engine
	// cluster gives the keys of each client one hash tag.
	cluster bool
	// dataOnly is set for a user with only +@read +@write, which has no transactions, scripts or ECHO.
	dataOnly bool
}

// generator produces the commands of one client. Each client has its own keys.
type generator struct {
	*rand.Rand
	application
	client string
	// groups has the table's commands by group, with the writes three times each.
	groups [][]syntax
	steps  int
	// current is the command being generated, and repeats how often it repeats an argument, such as a key.
	current syntax
	repeats int
}

func newGenerator(seed uint64, client int, app application, table []syntax) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(client))), application: app, client: fmt.Sprint("c", client)}
	if app.cluster {
		g.client = hashTag(client)
	}
	index := map[string]int{}
	for _, s := range table {
		if _, known := index[s.group]; !known {
			index[s.group], g.groups = len(g.groups), append(g.groups, nil)
		}
		group := &g.groups[index[s.group]]
		if *group = append(*group, s); s.writes {
			*group = append(*group, s, s)
		}
	}
	return g
}

func hashTag(client int) string { return fmt.Sprintf("{c%d}", client) }

// echo returns commands of which the last returns text. Its key is in a slot that does not move.
func (g *generator) echo(text string) []command {
	if !g.dataOnly {
		return []command{{"ECHO", text}}
	}
	return []command{{"SET", "{echo}" + g.client, text}, {"GET", "{echo}" + g.client}}
}

// scriptKeys returns the number of a script's keys, and the keys. On a cluster, one usually chooses the client's shard.
func (g *generator) scriptKeys() command {
	if g.cluster && !g.oneIn(4) {
		return command{"1", g.keyOf("string", 0)}
	}
	return command{"0"}
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// step returns one command, or one transaction.
func (g *generator) step() []command {
	if g.steps++; g.steps%stepsPerEpoch == 1 {
		return g.startEpoch()
	}
	c, mayHang := g.command()
	switch n := g.IntN(20); {
	case g.dataOnly && mayHang:
		return nil
	case g.dataOnly:
	case n == 0 || mayHang: // nothing blocks in a transaction
		commands := []command{{"MULTI"}, c}
		for range g.IntN(3) {
			c, _ = g.command()
			commands = append(commands, c)
		}
		return append(commands, command{pick(g, "EXEC", "EXEC", "EXEC", "DISCARD")})
	case n == 1:
		c = slices.Concat(command{"EVAL", runScript}, g.scriptKeys(), c)
	case n == 2:
		c = slices.Concat(command{"FCALL", "run_app"}, g.scriptKeys(), c)
	}
	return []command{c}
}

// startEpoch creates what random commands would rarely produce.
func (g *generator) startEpoch() []command {
	commands := []command{{"FUNCTION", "LOAD", "REPLACE", library("app", 100)}}
	for i := range 2 {
		stream := g.keyOf("stream", i)
		commands = append(commands, parse("XADD %s 1-1 a 1", stream), parse("XADD %s 2-1 b 2", stream),
			parse("XGROUP CREATE %s a 0", stream), parse("XREADGROUP GROUP a a COUNT 1 STREAMS %s >", stream),
			parse("HSET %s a 1 b 2 c 3", g.keyOf("hash", i)), parse("ZADD %s 1 a 2 b 3 c", g.keyOf("sorted-set", i)),
			parse("GEOADD %s 1 1 a 2 2 b", g.keyOf("geo", i)))
	}
	return commands
}

// command returns a command that triggers no known bug. mayHang is set if it could block without a timeout.
func (g *generator) command() (c command, mayHang bool) {
	for {
		g.current, g.repeats = pick(g, pick(g, g.groups...)...), 1+g.IntN(3)
		name, arguments := strings.Fields(strings.ToUpper(g.current.name)), g.arguments()
		invalid := g.oneIn(6)
		if invalid {
			arguments = g.damage(arguments)
		}
		if c = slices.Concat(name, arguments); !triggersKnownBug(g.engine, c) {
			return c, invalid && g.current.blocks
		}
	}
}

func (g *generator) arguments() []string {
	if g.current.group != "module" || g.current.arguments != nil {
		return g.sequence(g.current.arguments)
	}
	// Modules need not document their arguments.
	key, element := g.keyOf(g.current.name[:1], g.IntN(2)), g.word()
	switch g.current.name {
	case "vadd": // always a new element, because of vadd-update
		return parse("%s VALUES 2 %d %d e%d %s", key, 1+g.IntN(9), g.IntN(9), g.Uint64(), pick(g, "", "NOQUANT", "CAS"))
	case "bf.add", "bf.madd", "bf.insert", "cms.incrby", "topk.incrby":
		return []string{key, element, "1"}
	case "vsetattr":
		return []string{key, element, `{"n":1}`}
	}
	return []string{key, element}[:1+min(g.IntN(4), 1)]
}

// damage removes, repeats, swaps or replaces an argument. The name is never changed.
func (g *generator) damage(words []string) []string {
	odd := pick(g, "", "0", "-1", "1.5", "nan", "inf", "9223372036854775808", "-9223372036854775808",
		lineBreak, "\x00\xff")
	if len(words) == 0 {
		return []string{odd}
	}
	i, j := g.IntN(len(words)), g.IntN(len(words))
	switch g.IntN(5) {
	case 0:
		return slices.Delete(words, i, i+1)
	case 1:
		return slices.Insert(words, i, words[j])
	case 2:
		words[i], words[j] = words[j], words[i]
	default:
		words[i] = odd
	}
	return words
}

func (g *generator) sequence(arguments []argument) (words []string) {
	for _, a := range arguments {
		if !a.optional || g.oneIn(3) {
			words = append(words, g.argument(a)...)
		}
	}
	return words
}

func (g *generator) argument(a argument) (words []string) {
	for i := 0; i == 0 || a.multiple && i < g.repeats; i++ {
		if a.token != "" && (i == 0 || a.repeatsToken) {
			words = append(words, a.token)
		}
		switch a.kind {
		case "pure-token":
		case "oneof":
			words = append(words, g.argument(pick(g, a.parts...))...)
		case "block":
			words = append(words, g.sequence(a.parts)...)
		case "key":
			words = append(words, g.key())
		default:
			words = append(words, g.value(a))
		}
	}
	return words
}

// key usually returns a key of the type that the current command expects.
func (g *generator) key() string {
	group := g.current.group
	if group == "generic" || group == "scripting" || g.oneIn(20) {
		group = pick(g, "string", "hash", "list", "set", "sorted-set", "stream", "hyperloglog", "array")
	}
	return g.keyOf(group, g.IntN(2))
}

func (g *generator) keyOf(group string, i int) string {
	return fmt.Sprintf("%s:%d:%s:%d", g.client, g.steps/stepsPerEpoch, group, i)
}

func (g *generator) word() string { return pick(g, "a", "a", "b", "b", "c", "1", "2") }

// value returns a plausible value for an argument. Numbers are small, because many are sizes or offsets.
func (g *generator) value(a argument) string {
	lifetime := pick(g, -time.Second, time.Millisecond, 30*time.Millisecond, 300*time.Millisecond, time.Second, time.Hour,
		time.Hour, 2*time.Hour)
	switch name := strings.ToLower(a.name); {
	case a.token == "BLOCK":
		return "5"
	case name == "timeout":
		return "0.01"
	case name == "unix-time-seconds":
		return fmt.Sprint(time.Now().Add(lifetime).Unix())
	case name == "unix-time-milliseconds":
		return fmt.Sprint(time.Now().Add(lifetime).UnixMilli())
	case name == "seconds":
		return fmt.Sprint(int(lifetime.Seconds()))
	case name == "milliseconds", name == "ttl":
		return fmt.Sprint(lifetime.Milliseconds())
	case name == "numkeys", name == "numfields", name == "numids":
		return strconv.Itoa(g.repeats)
	case strings.HasSuffix(name, "digest"):
		return pick(g, "0123456789abcdef", "123456789abcdef")
	case name == "script":
		return pick(g, runScript, "return KEYS", "redis.call('incr', KEYS[1]) return redis.call('lpush', KEYS[1], 1)", "(")
	case name == "sha1":
		return fmt.Sprintf("%x", sha1.Sum([]byte(runScript)))
	case name == "function-code":
		return library(g.word(), pick(g, 1, 100))
	case name == "serialized-value":
		return "\x00\x01a\x06\x00\x29\x13\x87\x1b\x7a\x63\x41\x27" // the string "a"
	case name == "encoding":
		return pick(g, "u8", "i5")
	case name == "min-idle-time":
		return pick(g, "0", "0", "20")
	case g.current.group == "stream" && a.kind == "string" && isStreamID(name):
		return pick(g, "0", "1-1", "1-1", "2-1", "3-1", ">", "-", "+")
	case a.kind == "pattern":
		return pick(g, g.client+":1:*", "#", "a*")
	case a.kind == "double":
		return pick(g, "0", "1", "2", "0.1", "-1.5", "80", "1e3")
	case a.kind == "integer":
		return pick(g, "0", "0", "1", "1", "2", "5", "-1", "100")
	case slices.Contains([]string{"min", "max", "start", "stop"}, name):
		return pick(g, "0", "-1", "(1", "5", "-inf", "+inf", "-", "+", "[b")
	case name == "value" && g.oneIn(10):
		return strings.Repeat("long", 50) // beyond the compact encodings
	}
	return g.word()
}

func isStreamID(name string) bool {
	return slices.Contains([]string{"id", "start", "end", "threshold", "lastid"}, name) || strings.HasSuffix(name, "-id")
}
