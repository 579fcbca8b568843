// Package luascan finds the commands in a Lua script that cover a whole database, and so only one shard of a cluster.
// It reads the source without running it, and misses a name that the script computes.
package luascan

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// Calls describes what a script or function calls.
type Calls struct {
	// whole is the first command that covers a whole database and is called by its name, in upper case. mentioned is the
	// first literal with such a name.
	whole, mentioned string
	// indirect is set if the name of some command is not a literal.
	indirect bool
}

// WholeDatabase returns a command that covers a whole database and is called with these arguments, or "".
func (c Calls) WholeDatabase(args [][]byte) string {
	name := c.whole
	if c.indirect {
		name = cmp.Or(name, c.mentioned)
	}
	for i := 0; name == "" && c.indirect && i < len(args); i++ {
		name = wholeDatabase(string(args[i][:min(len(args[i]), len("RANDOMKEY")+1)]))
	}
	return name
}

// Direct returns only the calls that have a literal name. The others are guesses.
func (c Calls) Direct() Calls { return Calls{whole: c.whole} }

// wholeDatabase returns the name of a command in upper case if it covers a whole database, and otherwise "".
func wholeDatabase(name string) string {
	switch name = strings.ToUpper(name); name {
	case "KEYS", "SCAN", "DBSIZE", "RANDOMKEY", "FLUSHDB", "FLUSHALL":
		return name
	}
	return ""
}

// token is a word, a symbol, or the content of a string literal.
type token struct {
	text    string
	literal bool
}

func (t token) is(words ...string) bool { return !t.literal && slices.Contains(words, t.text) }

// tokenPattern matches a comment, the content of one of four kinds of literal, a word or a symbol.
var tokenPattern = regexp.MustCompile(`(?s)--\[\[.*?\]\]|--\[=+\[.*?\]=+\]|--[^\n]*|^#![^\n]*|` +
	`\[\[(.*?)\]\]|\[=+\[(.*?)\]=+\]|"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|(\w+|\S)`)

func tokenize(source string) (tokens []token) {
	for _, m := range tokenPattern.FindAllStringSubmatch(source, -1) {
		if m[5] != "" {
			tokens = append(tokens, token{text: m[5]})
		} else if m[0][0] != '-' && m[0][0] != '#' {
			tokens = append(tokens, token{cmp.Or(m[1:5]...), true})
		}
	}
	return tokens
}

// Script returns what a script calls.
func Script(source string) Calls { return callsIn(tokenize(source)) }

// callsIn examines each use of redis.call and redis.pcall. If one has no literal name, any literal can be that name.
func callsIn(tokens []token) (c Calls) {
	for i, t := range tokens {
		if t.literal {
			c.mentioned = cmp.Or(c.mentioned, wholeDatabase(t.text))
		}
		isField := i > 0 && tokens[i-1].is(".", "[") // unlike Lua's own pcall
		if !isField || t.text != "call" && t.text != "pcall" {
			continue
		}
		if next := tokens[i+1:]; len(next) > 2 && next[0].is("(") && next[1].literal && next[2].is(",", ")") {
			c.whole = cmp.Or(c.whole, wholeDatabase(next[1].text))
		} else {
			c.indirect = true
		}
	}
	return c
}

// Function returns what one function of a library calls. That covers the statement that registers it, the definitions
// that it uses directly or indirectly, and any statement of another kind. If its name is computed, it covers the whole
// library.
func Function(library, name string) Calls {
	tokens := tokenize(library)
	defining, found := map[string][]token{}, false
	var reached []token
	for _, st := range statements(tokens) {
		registers, names := slices.Contains(st, token{text: "register_function"}), definedBy(st)
		own := registers && slices.Contains(st, token{name, true})
		if found = found || own; own || !registers && names == nil {
			reached = append(reached, st...)
		}
		for _, defined := range names {
			defining[defined] = append(defining[defined], st...)
		}
	}
	if !found {
		return callsIn(tokens)
	}
	for i := 0; i < len(reached); i++ {
		if t := reached[i]; !t.literal {
			reached = append(reached, defining[t.text]...)
			delete(defining, t.text)
		}
	}
	return callsIn(reached)
}

// definedBy returns the names before the equals sign of an assignment, or before the parameters of a function.
func definedBy(statement []token) (names []string) {
	isFunction := false
	for _, t := range statement {
		switch {
		case t.is("="), t.is("(") && isFunction:
			return names
		case t.is("(", "{", "do", "for", "if", "repeat"):
			return nil
		case t.is("function"):
			isFunction = true
		case isWord(t) && !t.is("local"):
			names = append(names, t.text)
		}
	}
	return nil
}

var wordPattern = regexp.MustCompile(`^\w`)

func isWord(t token) bool { return !t.literal && wordPattern.MatchString(t.text) }

// statements splits a chunk into its outermost statements. One ends where a word follows a complete expression.
func statements(tokens []token) (all [][]token) {
	depth, start, complete := 0, 0, false
	for i, t := range tokens {
		if depth == 0 && complete && isWord(t) && !t.is("and", "or", "do") {
			all, start = append(all, tokens[start:i]), i
		}
		switch {
		case t.is("(", "{", "[", "function", "do", "if", "repeat"):
			depth++
		case t.is(")", "}", "]", "end", "until"):
			depth--
		}
		complete = t.literal || t.is(")", "}", "]", ";") || isWord(t) && !t.is("local", "and", "or", "not", "for", "in")
	}
	return append(all, tokens[start:])
}
