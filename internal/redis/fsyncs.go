package redis

import (
	"context"
	"time"

	"github.com/redfleet/redfleet/internal/ha/insync"
)

// ReadDisk reads what the server has recorded about the fsyncs of its AOF, in one round trip. It needs the default
// user.
func (s *Server) ReadDisk(ctx context.Context) (insync.DiskReading, error) {
	replies, err := s.pipelineAll(ctx, "LATENCY LATEST", [][]any{
		command("INFO", "server", "persistence"),
		command("CONFIG", "GET", insync.LatencyMonitor),
		command("LATENCY", "LATEST"),
	})
	if err != nil {
		return insync.DiskReading{}, err
	}
	r := insync.DiskReading{Threshold: millis(directive(replies[1]))}
	info, _ := replies[0].Text()
	EachInfoLine(info, func(key, value string) {
		switch key {
		case "run_id":
			r.RunID = value
		case "server_time_usec":
			r.At = time.UnixMicro(number(value))
		case "aof_current_size":
			r.AOFSize = number(value)
		case "aof_rewrite_in_progress", "rdb_bgsave_in_progress":
			r.Saving = r.Saving || value == "1"
		}
	})
	var stats Stats
	stats.readSpikes(replies[2].Val())
	for _, spike := range stats.Spikes {
		if spike.Event == "aof-fsync-always" {
			r.Longest, r.LongestAt = spike.Took, spike.At
		}
	}
	return r, nil
}
