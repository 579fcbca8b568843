package resp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// ErrCommand means that a Stream has found something that is neither a command nor an annotation.
var ErrCommand = errors.New("invalid command in the replication stream")

// maxNameLength exceeds any command name.
const maxNameLength = 1 << 10

// Stream reads the commands of an AOF or a replication link. The zero value is ready to use.
//
// If the input ends inside a command, its methods consume all of it and return io.ErrUnexpectedEOF.
type Stream struct {
	// Offset advances by the length of each annotation, and of each command as it is copied.
	Offset int64
	// Next sets one of Name and Annotation. An annotation is a line that begins with "#", without its line end. It is
	// valid until the next read.
	Name, Annotation []byte
	// head holds what was read of a command and is not copied yet. left counts the remaining arguments.
	head []byte
	left int
}

// Next reads an annotation, or a command up to the end of its name. Call Copy for the rest. It returns io.EOF if the
// input has neither.
func (s *Stream) Next(in *bufio.Reader) error {
	s.head, s.Name, s.Annotation, s.left = s.head[:0], nil, nil, 0
	first, err := in.Peek(1)
	if err != nil {
		return err
	}
	if first[0] == '#' {
		line, err := readLine(in)
		if err != nil {
			return err
		}
		s.Offset += int64(len(line))
		s.Annotation = bytes.TrimSpace(line)
		return nil
	}
	count, err := s.readLength(in, '*')
	if err != nil {
		return err
	}
	if count == 0 {
		return ErrCommand
	}
	length, err := s.readLength(in, '$')
	if err != nil {
		return err
	}
	if length == 0 || length > maxNameLength {
		return ErrCommand
	}
	name, err := take(in, length+len("\r\n"))
	if err != nil {
		return err
	}
	s.head = append(s.head, name...)
	s.Name, s.left = s.head[len(s.head)-len(name):][:length], count-1
	return nil
}

// Is reports whether the command that Next has begun has this name, in any case.
func (s *Stream) Is(name string) bool { return bytes.EqualFold(s.Name, []byte(name)) }

// Copy writes the whole command that Next has begun, and clears Name. It writes nothing for an annotation.
func (s *Stream) Copy(to io.Writer, in *bufio.Reader) error {
	s.Name = nil
	for rest := 0; ; s.left-- {
		if _, err := to.Write(s.head); err != nil {
			return err
		}
		s.Offset += int64(len(s.head) + rest)
		s.head = s.head[:0]
		for rest > 0 {
			part, err := take(in, min(rest, in.Size()))
			if err != nil {
				return err
			}
			if _, err := to.Write(part); err != nil {
				return err
			}
			rest -= len(part)
		}
		if s.left == 0 {
			return nil
		}
		length, err := s.readLength(in, '$')
		if err != nil {
			return err
		}
		rest = length + len("\r\n")
	}
}

// readLength reads the header of an array or a string, and appends it to head.
func (s *Stream) readLength(in *bufio.Reader, kind byte) (int, error) {
	line, err := readLine(in)
	if err != nil {
		return 0, err
	}
	n, end, ok := parseLength(line, 1)
	if line[0] != kind || !ok || end == 0 || n < 0 || n > maxLength {
		return 0, ErrCommand
	}
	s.head = append(s.head, line...)
	return n, nil
}

// readLine returns the next line, which is valid until the next read.
func readLine(in *bufio.Reader) ([]byte, error) {
	line, err := in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, ErrCommand
	}
	return line, unexpectedEOF(err)
}

// take returns the next n bytes, which are valid until the next read.
func take(in *bufio.Reader, n int) ([]byte, error) {
	b, err := in.Peek(n)
	_, _ = in.Discard(len(b)) // they are buffered
	return b, unexpectedEOF(err)
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
