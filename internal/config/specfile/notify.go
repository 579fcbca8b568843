package specfile

import (
	"cmp"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Receiver is a webhook or command that is notified of fleet events.
type Receiver struct {
	// Name is the receiver name. If several coordinators define the same name, only one of them
	// sends. Required.
	Name string `toml:"name"`
	// URL is the webhook URL. All local users can read coordinator.toml, so use `url_file` for a
	// secret URL.
	URL string `toml:"url,omitempty"`
	// URLFile is the file with the webhook URL.
	URLFile string `toml:"url_file,omitempty"`
	// Command is the executable and its arguments, as a list. No shell is used.
	Command []string `toml:"command,omitempty"`
	// AuthorizationFile is the file with the value of the webhook's `Authorization` header, or a
	// bearer token.
	AuthorizationFile string `toml:"authorization_file,omitempty"`
	// SecretFile is the file with the key that signs webhook requests.
	SecretFile string `toml:"secret_file,omitempty"`
	// Groups selects only events that concern these groups, which excludes node and fleet events.
	// Default: all.
	Groups []string `toml:"groups,omitempty"`
	// MinSeverity selects only events of at least this [severity](docs/guides/monitoring.md#choose-the-messages):
	// `info`, `notice`, `warning` or `critical`. Default: all.
	MinSeverity fleet.Severity `toml:"min_severity,omitempty"`
	// Kinds selects only these event kinds: `failover`, `alert`, `summary`, `audit`, [`sentinel`,
	// `trace`](docs/guides/web-ui.md#replay-events), or `other` for events without a kind. Default:
	// all.
	Kinds []string `toml:"kinds,omitempty"`
	// ExceptKinds selects all kinds except these. Cannot be combined with `kinds`.
	ExceptKinds []string `toml:"except_kinds,omitempty"`
	// Timeout is the timeout for one delivery attempt, from 100ms to 5m. Default: `"10s"`.
	Timeout fleet.Duration `toml:"timeout,omitzero"`
}

// OtherKind matches events without a kind in a receiver's filters.
const OtherKind = "other"

const (
	defaultNotifyTimeout = fleet.Duration(10 * time.Second)
	minNotifyTimeout     = fleet.Duration(100 * time.Millisecond)
	maxNotifyTimeout     = fleet.Duration(5 * time.Minute)
)

// Limit returns the timeout of one delivery attempt.
func (r Receiver) Limit() time.Duration { return cmp.Or(r.Timeout, defaultNotifyTimeout).Std() }

// Wants reports whether e passes the receiver's filters.
func (r Receiver) Wants(e fleet.Event) bool {
	kind := cmp.Or(string(e.Kind), OtherKind)
	if slices.Contains(r.ExceptKinds, kind) || len(r.Kinds) > 0 && !slices.Contains(r.Kinds, kind) {
		return false
	}
	if e.EffectiveSeverity().Rank() < r.MinSeverity.Rank() {
		return false
	}
	return len(r.Groups) == 0 || slices.ContainsFunc(e.Groups(), func(g string) bool { return slices.Contains(r.Groups, g) })
}

// WebhookURL parses a webhook URL. Errors never quote the URL, which may be a secret.
func WebhookURL(text string) (*url.URL, error) {
	text = strings.TrimSpace(text)
	u, err := url.Parse(text)
	switch {
	case strings.ContainsFunc(text, unicode.IsSpace):
		return nil, errors.New("the URL contains a space or a line break; specify one URL, with %20 for a space")
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("invalid webhook URL; use the form https://hooks.example.com/redfleet")
	case u.Port() != "" && !isHostPort(u.Host):
		return nil, errors.New("the URL's port must be from 1 to 65535")
	}
	return u, nil
}

// receivers validates the [[notify]] tables. Their files and binaries need not exist, so that a
// missing one cannot keep a coordinator from starting.
func (ch *checks) receivers(path string, all []Receiver) {
	for i, r := range all {
		at := element(path, i)
		ch.name(at+".name", "this receiver", r.Name)
		if r.Name != "" && slices.ContainsFunc(all[:i], func(other Receiver) bool { return other.Name == r.Name }) {
			ch.addf(at+".name", "another receiver is also named %q; use a unique name", r.Name)
		}
		ch.target(at, r)
		ch.filters(at, r)
		if r.Timeout != 0 && (r.Timeout < minNotifyTimeout || r.Timeout > maxNotifyTimeout) {
			ch.addf(at+".timeout", "%s is out of range; use %q to %q", r.Timeout, minNotifyTimeout, maxNotifyTimeout)
		}
	}
}

func (ch *checks) target(at string, r Receiver) {
	switch {
	case r.URL == "" && r.URLFile == "" && r.Command == nil:
		ch.addf(at+".url", "missing: the destination for events; set url, url_file or command")
	case r.URL != "" && r.URLFile != "":
		ch.addf(at+".url_file", "url is also set; keep one of them")
	case r.Command != nil && r.URL+r.URLFile != "":
		ch.addf(at+".command", "a receiver is either a webhook or a command; use a separate [[notify]] for each")
	case r.Command != nil:
		ch.command(at+".command", r.Command)
	case r.URL != "":
		if _, err := WebhookURL(r.URL); err != nil {
			ch.addf(at+".url", "%s", err)
		}
	}
	for key, file := range map[string]string{"url_file": r.URLFile, "authorization_file": r.AuthorizationFile, "secret_file": r.SecretFile} {
		switch {
		case file == "":
		case !filepath.IsAbs(file):
			ch.secretFile(at+"."+key, file)
		case r.Command != nil && key != "url_file":
			ch.addf(at+"."+key, "this only applies to a webhook, not to a command; remove this line")
		}
	}
}

func (ch *checks) command(path string, argv []string) {
	if len(argv) == 0 || argv[0] == "" {
		ch.addf(path, `the command is empty; list the executable and its arguments, as in ["/usr/local/bin/page", "--team", "db"]`)
		return
	}
	if _, err := os.Stat(argv[0]); err != nil && strings.ContainsFunc(argv[0], unicode.IsSpace) {
		ch.addf(path, `no shell is used, so the executable and each argument must be separate strings, as in ["/usr/local/bin/page", "--team", "db"]`)
	} else if strings.Contains(argv[0], "/") {
		ch.absolute(path, argv[0])
	}
}

func (ch *checks) filters(at string, r Receiver) {
	for i, group := range r.Groups {
		ch.name(element(at+".groups", i), "a group", group)
	}
	if r.MinSeverity != "" {
		ch.oneOf(at+".min_severity", string(r.MinSeverity), stringsOf(fleet.Severities()...))
	}
	known := stringsOf(fleet.EventFailover, fleet.EventAlert, fleet.EventSummary, fleet.EventAudit, fleet.EventSentinel,
		fleet.EventTrace, OtherKind)
	for key, kinds := range map[string][]string{"kinds": r.Kinds, "except_kinds": r.ExceptKinds} {
		for i, kind := range kinds {
			ch.oneOf(element(at+"."+key, i), kind, known)
		}
	}
	for key, list := range map[string][]string{"groups": r.Groups, "kinds": r.Kinds} {
		if list != nil && len(list) == 0 {
			ch.addf(at+"."+key, "the list is empty, so nothing would be sent; remove this line to include all")
		}
	}
	if len(r.Kinds) > 0 && len(r.ExceptKinds) > 0 {
		ch.addf(at+".except_kinds", "kinds is also set, which already excludes all other kinds; keep one of them")
	}
}

func stringsOf[T ~string](values ...T) (all []string) {
	for _, v := range values {
		all = append(all, string(v))
	}
	return all
}

func commentedReceivers(all []Receiver) string {
	const intro = "\n# Who is told of the fleet's events: a table for each webhook or command.\n# Try them with: redfleet notify test\n"
	if len(all) == 0 {
		return intro + "# [[notify]]\n" + commented(reflect.ValueOf(Receiver{}), receiverNotes())
	}
	var b strings.Builder
	for _, r := range all {
		b.WriteString("\n[[notify]]\n" + commented(reflect.ValueOf(r), receiverNotes()))
	}
	return intro + b.String()[1:]
}

func receiverNotes() []keyNote {
	return []keyNote{
		{"name", "What it is called. Required. Of the coordinators that have this name, one sends.", `"chat"`},
		{"url", "Where each event goes, as JSON; one of these three. Every user can read this file, so a\nURL that is a secret goes into url_file. A command runs without a shell.", `"https://hooks.example.com/redfleet"`},
		{"url_file", "", `"/etc/redfleet/notify.url"`},
		{"command", "", `["/usr/local/bin/page", "--team", "db"]`},
		{"authorization_file", "The files with a webhook's Authorization header, and with the secret that signs each\nrequest (whsec_…). Other users may not read them.", `"/etc/redfleet/notify.authorization"`},
		{"secret_file", "", `"/etc/redfleet/notify.secret"`},
		{"groups", "Only the events that name one of these groups. Default: all events.", `["sessions"]`},
		{"min_severity", "With notice, only alerts, unplanned failovers, possible losses of data and one summary for\neach planned operation. Default: all events.", `"notice"`},
		{"kinds", "Only these kinds, or all but these: failover, alert, summary, audit, sentinel, trace, other.", `["failover"]`},
		{"except_kinds", "", `["sentinel", "trace"]`},
		{"timeout", "How long one try may take: up to 5m.", `"10s"`},
	}
}
