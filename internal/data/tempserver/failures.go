package tempserver

import (
	"bufio"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/redfleet/redfleet/internal/redis/failures"
)

// excuse reports whether the log shows that many harmless failures before any other. The engine
// logs a failure before it counts it.
func (s *Server) excuse(failed int64) bool {
	if s.excused >= failed {
		return true
	}
	s.withNewLog(func(in io.Reader) {
		for lines, offset := bufio.NewReader(in), s.excusedUpTo; s.excused < failed; {
			line, err := lines.ReadString('\n')
			found := failures.InLog(line)
			if err != nil || len(found) > 0 && !found[0].Harmless {
				return
			}
			if offset += int64(len(line)); len(found) > 0 {
				s.excused, s.excusedUpTo = s.excused+1, offset
			}
		}
	})
	return s.excused >= failed
}

// withNewLog calls read with the part of the log that follows the excused failures, unless the log is unreadable.
func (s *Server) withNewLog(read func(io.Reader)) {
	if log, err := os.Open(filepath.Join(s.dir.Path, logName)); err == nil {
		defer log.Close()
		read(io.NewSectionReader(log, s.excusedUpTo, math.MaxInt64-s.excusedUpTo))
	}
}
