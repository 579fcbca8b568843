package distro

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// maxScriptSize limits what is read of a unit's program, which is usually a binary.
const maxScriptSize = 64 << 10

// unresolved stands for a shell variable whose value is unknown.
const unresolved = "$?"

func isEngine(program string) bool {
	return slices.Contains([]string{"redis-server", "redis-sentinel", "valkey-server", "valkey-sentinel"}, path.Base(program))
}

// engineCommand returns the engine's command line if argv runs it through a shell script, and otherwise argv.
func engineCommand(argv []string) []string {
	if len(argv) == 0 || isEngine(argv[0]) {
		return argv
	}
	script, found := argv, []string(nil)
	viaShell := len(argv) > 1 && slices.Contains([]string{"sh", "bash", "dash"}, path.Base(argv[0]))
	if viaShell {
		script = argv[1:]
	}
	if viaShell && len(script) > 1 && strings.HasPrefix(script[0], "-") && strings.HasSuffix(script[0], "c") {
		found = commandIn(script[1], script[2:])
	} else if text, err := textfile.ReadRegular(script[0], maxScriptSize, anyFile); err == nil {
		found = commandIn(string(text), script)
	}
	if found == nil {
		return argv
	}
	return found
}

var assignment = regexp.MustCompile(`^(?:export\s+|readonly\s+|local\s+)?([A-Za-z_]\w*)=("[^"]*"|'[^']*'|\S*)\s*(?:#.*)?$`)

// commandIn returns the first command of a shell script that starts an engine with a configuration file, or nil. args are
// the script's parameters, from $0. It follows only plain assignments, and runs nothing.
func commandIn(script string, args []string) []string {
	vars := map[string]string{"@": redisconf.Join(args[min(1, len(args)):]...)}
	for i, arg := range args {
		vars[strconv.Itoa(i)] = arg
	}
	expand := func(text string) string {
		return os.Expand(strings.ReplaceAll(text, `"$@"`, "$@"), func(name string) string {
			name, fallback, hasFallback := strings.Cut(name, ":-")
			switch value, known := vars[name]; {
			case known:
				return value
			case hasFallback:
				return fallback
			}
			return unresolved
		})
	}
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		line = strings.TrimSpace(line)
		if set := assignment.FindStringSubmatch(line); set != nil {
			vars[set[1]] = strings.Trim(expand(set[2]), `"'`)
			continue
		}
		words, err := redisconf.Split(expand(line))
		at := slices.IndexFunc(words, isEngine)
		if err != nil || at < 0 || strings.HasPrefix(line, "#") {
			continue
		}
		words = words[at:]
		if end := slices.IndexFunc(words, endsCommand); end >= 0 {
			words = words[:end]
		}
		if len(words) > 1 && (path.IsAbs(words[1]) || strings.Contains(words[1], unresolved)) {
			return words
		}
	}
	return nil
}

// endsCommand reports whether a word is a redirection, a control operator or the start of a comment.
func endsCommand(word string) bool {
	return strings.IndexAny(strings.TrimLeft(word, "12"), "<>&|;#") == 0
}
