package redis

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/failures"
)

// baselineNote is the name of the connection on which an agent publishes failures.Watch.Baseline. The time comes first,
// because another connection of its pool can have an older name.
const baselineNote = "redfleet-failures:%d:%d"

// parseInfoAll reads a reply to INFO ALL.
func parseInfoAll(text string) Info {
	var in Info
	EachInfoLine(text, in.parseField)
	in.finishParsing()
	in.excusable = failures.Excusable(text)
	return in
}

// Failures returns the counters of failed commands. Only INFO ALL, as in PauseAll, has those that are excusable.
func (in *Info) Failures() failures.Counts {
	return failures.Counts{Failed: in.Skipped, Commands: in.Commands, Excusable: in.excusable,
		Linked: in.Role == fleet.RoleReplica && in.LinkDownFor >= 0}
}

// Failures reads all counters of failed commands.
func (s *Server) Failures(ctx context.Context) (failures.Counts, error) {
	reply, err := s.do(ctx, "INFO", "all")
	in := parseInfoAll(text(reply))
	return in.Failures(), err
}

// PublishBaseline lets other clients of the server use SkippedWrites, for as long as this one is connected.
func (s *Server) PublishBaseline(ctx context.Context, now time.Time, baseline int64) error {
	_, err := s.do(ctx, "CLIENT", "SETNAME", fmt.Sprintf(baselineNote, now.UnixMilli(), baseline))
	return err
}

// SkippedWrites returns how many of the failed commands in an observation of a replica are skipped writes. All of them
// are, unless its agent has published a baseline.
func (s *Server) SkippedWrites(ctx context.Context, in *Info) int64 {
	if in.Skipped == 0 || in.Role != fleet.RoleReplica {
		return in.Skipped
	}
	list, _ := s.do(ctx, "CLIENT", "LIST", "TYPE", "normal")
	var newest, baseline int64
	for line := range strings.Lines(text(list)) {
		var at, published int64
		client := clientFields(line)
		_, err := fmt.Sscanf(client["name"], baselineNote, &at, &published)
		if err == nil && at > newest && (client["user"] == "default" || client["user"] == string(fleet.ForRedfleet)) {
			newest, baseline = at, published
		}
	}
	if newest == 0 {
		return in.Skipped
	}
	counts, err := s.Failures(ctx)
	if err != nil {
		return in.Skipped
	}
	return counts.Skipped(baseline)
}
