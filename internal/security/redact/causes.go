package redact

import (
	"regexp"
	"slices"
	"strings"
)

// errorCodes are the codes of the engines' own error replies. A script can invent others.
const errorCodes = `WRONGPASS|NOAUTH|NOPERM|DENIED|LOADING|MISCONF|NOMASTERLINK|MASTERDOWN|NOREPLICAS|READONLY|CLUSTERDOWN|` +
	`CROSSSLOT|TRYAGAIN|EXECABORT|WRONGTYPE|NOSCRIPT|NOGROUP|BUSYKEY|BUSY|OOM`

// cause matches the errors of the C library, OpenSSL, Go's TLS, HTTP clients and the engines that contain no user data.
var cause = regexp.MustCompile(`error:[0-9A-F]{8}:[\w ]+ (routines|library):\w*:[A-Za-z0-9 ]*\w|\b(` + errorCodes + `)\b|` +
	`(?i:No space left on device|Disk quota exceeded|Read-only file system|Input/output error|Permission denied|` +
	`Operation not permitted|No such file or directory|File too large|Too many open files|Cannot allocate memory|` +
	`Address already in use|Cannot assign requested address|Connection (refused|reset by peer|timed out)|Broken pipe|` +
	`No route to host|Network is unreachable|Could not resolve host|Name or service not known|command not found|` +
	`certificate (verify failed|signed by unknown authority|has expired|required)|(bad|expired|self.signed) certificate|` +
	`unable to get local issuer certificate|handshake failure|Unable to update TLS configuration|` +
	`\b[45]\d\d (Client|Server) Error|(HTTP Error|returned error:) [45]\d\d\b)`)

// causeOf removes a text that redfleet did not write, except for the first known cause in it.
func causeOf(text string) string {
	return strings.TrimSpace(Removed + " " + cause.FindString(text))
}

var (
	// namePrefix matches the words before a quoted name or keyword of redfleet's own.
	namePrefix = regexp.MustCompile(`\b(group|fleet|node|zone|user|kind|phase|result|did you mean|` +
		`(tls|durability|engine|install|on_drift) =) $`)
	// driftPrefix matches the words between the name of a directive and its quoted values in a message about drift.
	driftPrefix = regexp.MustCompile(`(?:keeps ([a-z-]+)|([a-z-]+) (?:is|from|with)) (?:"[^"]*"(?:, not|, which is not reverted to| to) )?$`)
	// requestPrefix matches the method before the quoted URL in an error of Go's HTTP client.
	requestPrefix = regexp.MustCompile(`\b(Get|Head|Put|Post|Delete) $`)
	quotedName    = regexp.MustCompile(`^"[\w.-]+"$`)
)

// keepsQuote reports whether a quoted string is known to be no user data, from the text before it.
func keepsQuote(before, quote string) bool {
	const longestPrefix = 200
	before, value := before[max(0, len(before)-longestPrefix):], strings.Trim(quote, `"`)
	if found := driftPrefix.FindStringSubmatch(before); found != nil {
		name := found[1] + found[2]
		return slices.Contains(Directives(), name) && IsPlainDirective(name, value)
	}
	if strings.HasSuffix(before, "directive ") {
		return DirectiveName(value) == value
	}
	return namePrefix.MatchString(before) && quotedName.MatchString(quote) ||
		requestPrefix.MatchString(before) && webURL.FindString(value) == value // its path is removed next
}

var (
	// rejectedDirective matches the name of a directive in an engine's log, and in an agent's summary of that log.
	rejectedDirective = regexp.MustCompile(`^(?:>>> '(\S+) |it rejects (\S+) in its configuration: )`)
	// quotedArgument matches the name of a directive or command in an engine's error reply.
	quotedArgument = regexp.MustCompile(`(possibly related to argument|for CONFIG SET -|no permissions to run the) '([a-z_.|-]+)'`)
)

// rejection redacts a message about a rejected directive, and keeps a known name. It returns "" for other messages.
func rejection(message string) string {
	switch found := rejectedDirective.FindStringSubmatch(message); {
	case found == nil:
		return ""
	case found[1] != "":
		return ">>> '" + DirectiveName(found[1]) + " " + Removed + "'"
	default:
		return "it rejects " + DirectiveName(found[2]) + " in its configuration: " + engineMessage(message[len(found[0]):])
	}
}
