package fleet

import (
	"slices"
	"time"
)

// Severity says who needs to know of an event or an alert.
type Severity string

// The severities, from the lowest to the highest.
const (
	// SeverityInfo is a step or an observation, for whoever investigates later.
	SeverityInfo Severity = "info"
	// SeverityNotice is the result of planned work.
	SeverityNotice Severity = "notice"
	// SeverityWarning needs an operator soon.
	SeverityWarning Severity = "warning"
	// SeverityCritical needs an operator now.
	SeverityCritical Severity = "critical"
)

// Severities returns all severities, from the lowest to the highest.
func Severities() []Severity {
	return []Severity{SeverityInfo, SeverityNotice, SeverityWarning, SeverityCritical}
}

// Rank orders severities. It is -1 for an unknown one.
func (s Severity) Rank() int { return slices.Index(Severities(), s) }

// Alert is a problem that has lasted long enough to need an operator.
type Alert struct {
	// Name is that of the Prometheus rule, such as `RedfleetDiskLow`.
	Name string `json:"name"`
	// Severity is `warning` or `critical`.
	Severity Severity `json:"severity"`
	// Since is when the problem began. It is omitted if no coordinator has recorded that.
	Since time.Time `json:"since,omitzero"`
	Subject
	// Summary describes the problem, and FirstStep what to do about it.
	Summary   string `json:"summary,omitempty"`
	FirstStep string `json:"first_step,omitempty"`
}

// Subject is what a problem concerns. All of it is empty for a problem of the whole fleet.
type Subject struct {
	// Group is the group. Where one cause affects several, it lists them with commas.
	Group string `json:"group,omitempty"`
	Node  string `json:"node,omitempty"`
	// Unit is a systemd unit. Operation is an operation ID. Proxy is the name of a proxy.
	Unit      string `json:"unit,omitempty"`
	Operation string `json:"operation,omitempty"`
	Proxy     string `json:"proxy,omitempty"`
}

// AlertRecord holds the alerts that are firing, without their texts. The leader writes it.
type AlertRecord struct {
	Format int     `json:"format"`
	Firing []Alert `json:"firing"`
}
