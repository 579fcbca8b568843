package notify

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/systemd"
)

// journal sends events to the local systemd journal, replacing the coordinator's own event log
// lines.
type journal struct{ config specfile.CoordinatorConfig }

func (journal) ready() error { return nil }

func (j journal) send(ctx context.Context, m message) error {
	priority := systemd.Notice
	switch {
	case m.Kind == fleet.EventFailover, m.Kind == kindDropped, m.Severity.Rank() >= fleet.SeverityWarning.Rank():
		priority = systemd.Warning
	case m.IsTraceOnly():
		priority = systemd.Info
	}
	text, fields := m.text(), m.fields()
	if j.config.LogFormat == "json" { // log consumers expect JSON on every line
		b, _ := json.Marshal(map[string]string{"time": m.At.Format(time.RFC3339Nano), "level": "info", "coordinator": j.config.Name,
			"group": singleLine(m.Group), "msg": singleLine(strings.TrimSuffix(m.What+": "+m.Why, ": "))})
		text = string(b)
	}
	maps.DeleteFunc(fields, func(_, value string) bool { return value == "" })
	fields["SYSLOG_IDENTIFIER"] = "redfleet"
	return systemd.Journal(ctx, priority, text, fields)
}
