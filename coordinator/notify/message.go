package notify

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// Synthetic event kinds, which bypass all filters.
const (
	kindDropped fleet.EventKind = "dropped"
	kindTest    fleet.EventKind = "test"
)

// maxFieldBytes limits environment variables and text lines, in bytes.
const maxFieldBytes = 3000

// message is an event awaiting delivery.
type message struct {
	ID, Fleet string
	fleet.Event
	// Dropped is the number of lost events in a drop notice.
	Dropped int
	// record is the raw event, including fields from newer releases. index is its Consul create
	// index.
	record []byte
	index  uint64
}

// body returns the event's JSON with id, fleet, severity and text added.
func (m message) body() []byte {
	record := m.record
	if record == nil {
		record, _ = json.Marshal(m.Event) // synthetic event
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(record, &fields) // known to be valid
	all := map[string]any{}
	for name, value := range fields {
		all[name] = value
	}
	// Escape chat markup and channel-wide mentions.
	all["text"] = strings.NewReplacer("&", "&amp;", "<", "&lt;", "@all", "@\u2060all", "@channel", "@\u2060channel", "@here", "@\u2060here").Replace(m.text())
	all["id"], all["fleet"], all["severity"] = m.ID, m.Fleet, m.EffectiveSeverity()
	if m.Dropped > 0 {
		all["dropped"] = m.Dropped
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(all)
	return bytes.ToValidUTF8(b.Bytes(), []byte("\ufffd"))
}

// text returns a one-line summary.
func (m message) text() string {
	text := strings.TrimSuffix(m.Fleet+"/"+m.Group, "/") + ": " + m.What
	if m.Why != "" {
		text += ": " + m.Why
	}
	return singleLine(text) + " (" + singleLine(m.Who) + ")"
}

// fields returns the variables passed to commands and the journal.
func (m message) fields() map[string]string {
	return map[string]string{
		"REDFLEET_ID": singleLine(m.ID), "REDFLEET_FLEET": m.Fleet, "REDFLEET_GROUP": singleLine(strings.Join(m.Groups(), ",")), "REDFLEET_NODE": singleLine(m.Node),
		"REDFLEET_KIND": singleLine(cmp.Or(string(m.Kind), specfile.OtherKind)), "REDFLEET_WHO": singleLine(m.Who), "REDFLEET_WHAT": singleLine(m.What), "REDFLEET_WHY": singleLine(m.Why),
		"REDFLEET_AT": m.At.UTC().Format(time.RFC3339Nano), "REDFLEET_SEVERITY": singleLine(string(m.EffectiveSeverity())),
	}
}

// singleLine truncates text and replaces control characters with spaces.
func singleLine(text string) string {
	if len(text) > maxFieldBytes {
		text = strings.ToValidUTF8(text[:maxFieldBytes], "") + "…"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
