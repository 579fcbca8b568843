package notify

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"
	"unicode"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/specfile"
)

// The kinds that are in no history. They pass every filter.
const (
	kindDropped fleet.EventKind = "dropped"
	kindTest    fleet.EventKind = "test"
)

// longestField is how many bytes of a text go into a variable or a line for people.
const longestField = 3000

// message is an event on its way.
type message struct {
	ID, Fleet string
	fleet.Event
	// Dropped is set in the notice of so many events that the receiver did not get.
	Dropped int
	// record is the event as Consul has it, also with the fields that a newer release wrote; index is where it was made.
	record []byte
	index  uint64
}

// body is the event's record with id, fleet and text.
func (m message) body() []byte {
	record := m.record
	if record == nil {
		record, _ = json.Marshal(m.Event) // one of this package's own
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(record, &fields) // it was read as an event
	all := map[string]any{}
	for name, value := range fields {
		all[name] = value
	}
	// Chats take these for markup, or ring everybody's bell for them.
	all["text"] = strings.NewReplacer("&", "&amp;", "<", "&lt;", "@all", "@\u2060all", "@channel", "@\u2060channel", "@here", "@\u2060here").Replace(m.text())
	if all["id"], all["fleet"] = m.ID, m.Fleet; m.Dropped > 0 {
		all["dropped"] = m.Dropped
	}
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(all)
	return bytes.ToValidUTF8(b.Bytes(), []byte("\ufffd"))
}

// text is one line for people.
func (m message) text() string {
	text := strings.TrimSuffix(m.Fleet+"/"+m.Group, "/") + ": " + m.What
	if m.Why != "" {
		text += ": " + m.Why
	}
	return line(text) + " (" + line(m.Who) + ")"
}

// fields are the same for a command and in the journal.
func (m message) fields() map[string]string {
	return map[string]string{
		"REDFLEET_ID": line(m.ID), "REDFLEET_FLEET": m.Fleet, "REDFLEET_GROUP": line(strings.Join(m.Groups(), ",")), "REDFLEET_NODE": line(m.Node),
		"REDFLEET_KIND": line(cmp.Or(string(m.Kind), specfile.OtherKind)), "REDFLEET_WHO": line(m.Who), "REDFLEET_WHAT": line(m.What), "REDFLEET_WHY": line(m.Why),
		"REDFLEET_AT": m.At.UTC().Format(time.RFC3339Nano),
	}
}

// line makes one line of bounded length of any text.
func line(text string) string {
	if len(text) > longestField {
		text = strings.ToValidUTF8(text[:longestField], "") + "…"
	}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, text)
}
