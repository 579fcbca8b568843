package redact

import (
	"cmp"
	_ "embed"
	"regexp"
	"slices"
	"strings"
	"sync"
)

var (
	daemonName = regexp.MustCompile(`^(agent|coordinator|proxy|devconsul|address|handover)\b`)
	// daemonLine matches the text and JSON formats of the daemons' logs.
	daemonLine = regexp.MustCompile(`^(time="[^"]+" level=\w+ |\{.*"level":"\w+".*"msg":".*"time":".*\}$)`)
	// exitLine matches the error with which a daemon exits.
	exitLine = regexp.MustCompile(`^redfleet( [a-z]+)?: `)
	// containerPrefix matches what docker compose and kubectl put before a line, and then the instance that wrote it.
	containerPrefix = regexp.MustCompile(`^(?:[\w.-]+ +\| |\[pod/\S+\] )?(?:\d{4}-[\d-]+T[\d:.+Z-]+ )?(?:((?:redis|sentinel)-[\w-]+-\d+): )?`)
	// engineHeader matches the process ID, role, time and level of an engine's log line.
	engineHeader = regexp.MustCompile(`(?m)^\d+:(?:[A-Z] \d\d [A-Z][a-z]{2} \d{4} [\d:.]+ [.*#-]|signal-handler \(\d+\)) `)
	// sentinelEvent matches an event, without the value of +set. A sentinel has neither data nor scripts.
	sentinelEvent = regexp.MustCompile(`^(\+set( \S+){0,5}|[+-][a-z-]+( .*|$))`)
	// codeLocation matches a function in an engine's stack trace, a failed assertion, or a line in a Go stack trace.
	codeLocation = regexp.MustCompile(`\(\w*\+0x[0-9a-f]+\) ?\[0x[0-9a-f]+\]$|^==> \w+\.c:\d+|^\t[\w./@-]+\.go:\d+( \+0x[0-9a-f]+)?$`)
)

// Log redacts a log. Its name begins with the daemon or the kind of instance that wrote it. A log of any other name is
// taken for the output of a container, in which only lines of a known format are kept.
func Log(name, text string) string {
	mixed := !daemonName.MatchString(name) && !strings.HasPrefix(name, "redis") && !engineHeader.MatchString(text)
	var lines []string
	for line := range strings.Lines(text) {
		prefix, source, line := "", name, strings.TrimRight(line, "\r\n")
		if mixed {
			found := containerPrefix.FindStringSubmatch(line)
			source, line = found[1], line[len(found[0]):]
			own := daemonLine.MatchString(line) || exitLine.MatchString(line)
			if source == "" && own && !strings.Contains(line, "\r") { // CR could join other lines to it
				source = "agent"
			}
			if source != "" {
				prefix = found[0]
			}
		}
		if strings.TrimSpace(line) != "" {
			lines = append(lines, prefix+Line(source, line)+"\n")
		}
	}
	return strings.Join(slices.CompactFunc(lines, func(a, b string) bool { return a == b && strings.HasSuffix(a, Removed+"\n") }), "")
}

// Line redacts one line of the log of a daemon or instance.
func Line(source, line string) string {
	if daemonName.MatchString(source) {
		if daemonLine.MatchString(line) {
			return Strings(line)
		}
		return Text(line)
	}
	header := engineHeader.FindString(line)
	if !strings.HasPrefix(line, header) {
		return Removed
	}
	message := line[len(header):]
	if event := sentinelEvent.FindString(message); event != "" && strings.Contains(header, ":X ") && !strings.HasPrefix(source, "redis") {
		return header + Text(event)
	}
	return header + cmp.Or(codeLocation.FindString(message), engineMessage(message))
}

//go:embed messages.txt
var messages string

// formats returns the known messages in the wording of Redis and of Valkey, split at their fields.
var formats = sync.OnceValue(func() (all [][]string) {
	valkey := strings.NewReplacer("Redis", "Valkey", "REDIS", "VALKEY", "master", "primary", "Master", "Primary", "MASTER", "PRIMARY")
	for line := range strings.SplitSeq(messages+valkey.Replace(messages), "\n") {
		if line != "" && line[0] != '#' {
			all = append(all, strings.Split(line, "%s"))
		}
	}
	return all
})

var (
	// plainField matches numbers, IP addresses, hexadecimal IDs, source files and the engine's own file names and terms.
	plainField = regexp.MustCompile(`^(\(?(-?[\d.]+(:\d+)?|\[?[0-9a-f]*:[0-9a-f]*:[0-9a-f:.]*\]?(:\d+)?|[0-9a-f]{40}|0x[0-9a-f]+|\w+\.c:\d+|` +
		`(temp-)?(appendonly\.aof|rewriteaof-bg-|dump)[\d.]*(base\.|incr\.?)?(aof|rdb|manifest)?|master|primary|replicas?|sockets|disk|tcp|tls|` +
		`standalone|sentinel|cluster|ok|fail|)\)?( |$))*$`)
)

// engineMessage returns the longest known beginning of a message, with its plain fields, and a known cause in the rest.
func engineMessage(message string) string {
	if text := rejection(message); text != "" {
		return text
	}
	kept, rest := "", message
	for _, format := range formats() {
		if text, after, ok := fill(format, message); ok && (len(after) < len(rest) || after == rest && len(text) > len(kept)) {
			kept, rest = text, after
		}
	}
	if strings.Trim(rest, ".!') ") == "" {
		return kept + rest
	}
	return kept + causeOf(rest)
}

// fill matches the beginning of message against format, and returns it with only its plain fields.
func fill(format []string, message string) (kept, rest string, ok bool) {
	kept = format[0]
	rest, ok = strings.CutPrefix(message, kept)
	for i := 1; ok && i < len(format); i++ {
		var field string
		if format[i] != "" {
			field, rest, ok = strings.Cut(rest, format[i])
		} else if last := strings.TrimSuffix(rest, "."); plainField.MatchString(last) {
			field, rest = last, rest[len(last):]
		}
		if !plainField.MatchString(field) {
			field = Removed
		}
		kept += field + format[i]
	}
	return kept, rest, ok
}
