package view

import (
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
)

// memoryLimit returns the line with a group's memory limit, preceded by a line break, or "" if it has none.
func memoryLimit(limit *fleet.MemoryLimit, s Style) string {
	if limit == nil {
		return ""
	}
	text := "maxmemory: " + text.Bytes(limit.Bytes) + " per server"
	if limit.Chosen {
		text += ", chosen by redfleet"
	}
	return "\n  " + s.dim(text)
}
