// Package redact removes secrets and user data from the documents and logs of a bug report.
//
// redfleet quotes every key name, value and ACL rule in its own messages, so those lose their quoted parts, unless
// these are known to be harmless. An engine's log can contain anything that a script writes, so it keeps only the messages
// in messages.txt. Of the output of other programs, only a known cause remains.
package redact

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Removed replaces what was removed.
const Removed = "[removed]"

var (
	// excerpt matches the words that introduce unquoted text: warnings from an engine's log, or the error of an S3 server.
	excerpt = regexp.MustCompile(`(last log output|its log shows| reported|while replaying them|commands failed in [^:]+|` +
		`(server error|rejected the request) \([^:]*): |cannot write a snapshot \(`)
	// quoted matches a string that Go has quoted, or else the rest of the text after an opening quote. An engine does not
	// escape its quotes, and the end of a truncated string must not be confused with the start of the next.
	quoted = regexp.MustCompile(`(?s)"(?:(?:\\.|[^"\\])*(?:\\.|[^"\\ (]))?"|".*|\B['` + "`].*")
	// urlSecret matches the user and password of a URL, or its query.
	urlSecret = regexp.MustCompile(`(://)\S*(@)|(\?)\S*=\S*`)
	// webURL matches an HTTP URL, without the punctuation after it.
	webURL  = regexp.MustCompile(`(?i)(https?://[^\s"/?#]*)([^\s"]*[^\s":;,.)])?`)
	control = regexp.MustCompile(`[^\P{Cc}\t\n]`)
	literal = regexp.MustCompile(`"(?:\\.|[^"\\])*"`)
)

// Text redacts a message of redfleet.
func Text(text string) string {
	var warnings []string
	if at := excerpt.FindStringIndex(text); at != nil {
		for warning := range strings.SplitSeq(text[at[1]:], "; ") {
			warnings = append(warnings, engineMessage(warning))
		}
		text = text[:at[1]]
	}
	text = withoutQuotes(quotedArgument.ReplaceAllString(withKnownDirectives(text), "$1 $2"))
	text = urlSecret.ReplaceAllString(webURL.ReplaceAllStringFunc(text, origin), "$1$3"+Removed+"$2")
	return control.ReplaceAllString(text, "?") + strings.Join(slices.Compact(warnings), "; ")
}

func withoutQuotes(text string) string {
	var out strings.Builder
	end := 0
	for _, at := range quoted.FindAllStringIndex(text, -1) {
		quote := text[at[0]:at[1]]
		if !strings.HasSuffix(quote, `"`) { // the rest of the text
			quote = causeOf(quote)
		} else if !keepsQuote(text[:at[0]], quote) {
			quote = Removed
		}
		out.WriteString(text[end:at[0]] + quote)
		end = at[1]
	}
	return out.String() + text[end:]
}

// origin reduces an HTTP URL to its scheme and host, because the path of a webhook is its secret.
func origin(url string) string {
	switch parts := webURL.FindStringSubmatch(url); {
	case strings.Contains(url, "@"): // a password can contain a slash
		return url[:strings.Index(url, "//")+2] + Removed
	case len(parts[2]) > 1:
		return parts[1] + "/" + Removed
	}
	return url
}

// Strings applies Text to each string in a JSON document or a structured log line.
func Strings(document string) string {
	redact := Text
	if receiverField.MatchString(document) {
		redact = withoutOutput
	}
	return literal.ReplaceAllStringFunc(document, func(token string) string {
		text, err := strconv.Unquote(token)
		if err != nil {
			text = Removed
		}
		var out strings.Builder
		encoder := json.NewEncoder(&out)
		encoder.SetEscapeHTML(false)
		_ = encoder.Encode(redact(text)) // a string always has an encoding
		return strings.TrimSuffix(out.String(), "\n")
	})
}

var (
	// receiverField matches the field of a coordinator's log lines about notifications.
	receiverField = regexp.MustCompile(` receiver=|"receiver":"`)
	// commandOutput matches the words before the standard error of a notification command.
	commandOutput = regexp.MustCompile(`(exit status \d+|signal: [^:]+|was killed): `)
)

// withoutOutput is Text for the error of a notification command, which can print its URL or token in any form.
func withoutOutput(text string) string {
	if at := commandOutput.FindStringIndex(text); at != nil {
		return Text(text[:at[1]]) + causeOf(text[at[1]:])
	}
	return Text(text)
}

var (
	// plainValue matches a directive's value that consists of numbers, sizes and keywords.
	plainValue = regexp.MustCompile(`(?i)^((-?[\d.]+([kmg]?b?|%)|yes|no|always|everysec|noeviction|(allkeys|volatile)-\w{3,6}|` +
		`normal|replica|slave|pubsub|debug|verbose|notice|warning|local|disabled|swapdb|on-empty-db|ignore|panic|"")( +|$))*$`)
	// secretDirective matches the directives of which even a number can be a secret, including all those of modules.
	secretDirective = regexp.MustCompile(`(?i)pass|auth|secret|token|\.`)
	commandRule     = regexp.MustCompile(`^([+-]@?[\w.|-]+|(all|no)commands)$`)
)

// IsPlainDirective reports whether a bug report may contain this value of a directive.
func IsPlainDirective(name, value string) bool {
	return !MayBeSecret(name) && plainValue.MatchString(value)
}

// MayBeSecret reports whether the value of a directive can be a secret, judging by its name.
func MayBeSecret(directive string) bool {
	return DirectiveName(directive) != directive || secretDirective.MatchString(directive)
}

// Spec removes key and channel patterns, the arguments of modules, and the unknown names and free text of directives,
// in place.
func Spec(spec *fleet.Spec) {
	keepOnly := func(values []string, keep func(string) bool) {
		for i, value := range values {
			if !keep(value) {
				values[i] = Removed
			}
		}
	}
	wildcard := func(rule string) bool { return rule == "~*" || rule == "&*" }
	for _, g := range spec.Groups {
		for name, values := range g.Config {
			keepOnly(values, func(value string) bool { return IsPlainDirective(name, value) })
		}
		DirectiveNames(g.Config)
		for i, module := range g.Modules {
			if words := strings.Fields(module); len(words) > 1 {
				g.Modules[i] = words[0] + " " + Removed
			}
		}
		for _, user := range g.Users {
			keepOnly(user.Commands, commandRule.MatchString)
			keepOnly(user.Keys, wildcard)
			keepOnly(user.Channels, wildcard)
		}
		if g.DefaultUser != nil {
			keepOnly(g.DefaultUser.Commands, commandRule.MatchString)
		}
	}
}
