package backup

import (
	"bufio"
	"fmt"
	"io"
	"strconv"

	"github.com/redfleet/redfleet/internal/format/resp"
)

// stream reads commands and tracks their replication offsets.
//
// It also reads the output of filterUntil, in which a line "#123" replaces 123 bytes that changed no data.
type stream struct {
	resp.Stream
	in *bufio.Reader
}

// next reads through the next command's name, or reads a "#" line and leaves Name nil.
func (s *stream) next() error {
	before := s.Offset
	if err := s.Next(s.in); err != nil || s.Annotation == nil {
		return err
	}
	dropped, err := strconv.ParseUint(string(s.Annotation[1:]), 10, 60)
	if err != nil {
		return resp.ErrCommand
	}
	s.Offset = before + int64(dropped)
	return nil
}

// copyCommand copies the command that next began.
func (s *stream) copyCommand(to io.Writer) error { return s.Copy(to, s.in) }

// commandFilter filters out commands that change no data.
type commandFilter struct {
	out *pieceWriter
	// dropped counts the bytes since the last kept command. Trailing ones need no "#" line.
	dropped int64
}

// filterUntil filters s up to until, a master's offset and thus a command boundary.
func (f *commandFilter) filterUntil(s *stream, until int64) error {
	for s.Offset < until {
		from := s.Offset
		if err := s.next(); err != nil {
			return err
		}
		if s.Is("PING") || s.Is("REPLCONF") || s.Is("PUBLISH") || s.Is("SPUBLISH") {
			if err := s.copyCommand(io.Discard); err != nil {
				return err
			}
			f.dropped += s.Offset - from
			continue
		}
		if f.dropped > 0 {
			if _, err := fmt.Fprintf(f.out, "#%d\r\n", f.dropped); err != nil {
				return err
			}
			f.dropped = 0
		}
		if err := s.copyCommand(f.out); err != nil {
			return err
		}
	}
	if s.Offset > until {
		return fmt.Errorf("%w: offset %d is inside a command", resp.ErrCommand, until)
	}
	return nil
}

// takePieces returns the pieces since the last call.
func (f *commandFilter) takePieces() ([]Piece, error) {
	f.dropped = 0
	return f.out.takePieces()
}
