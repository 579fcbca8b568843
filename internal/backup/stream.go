package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
)

// errNoCommand: the bytes are not what a master sends.
var errNoCommand = errors.New("the replication stream has something that is no command")

// stream reads commands, and knows the replication offset of each. No command has to fit into memory.
//
// It reads what a server sends, and what sift made of that: there a line "#123" stands for so many bytes that changed no data.
type stream struct {
	in     *bufio.Reader
	offset int64
	// head is the beginning of a command, up to its name, and left how many arguments follow.
	head, name []byte
	left       int64
}

// longestName is more than any command has.
const longestName = 1 << 10

// next reads up to the name of the next command, or a line for what was left out: then the name is empty.
func (s *stream) next() error {
	s.head, s.name, s.left = s.head[:0], nil, 0
	kind, count, err := s.line()
	switch {
	case err != nil:
		return err
	case kind == '#':
		s.offset, s.head = s.offset+count, s.head[:0]
		return nil
	case kind != '*' || count == 0:
		return errNoCommand
	}
	kind, length, err := s.line()
	if err != nil {
		return cutShort(err)
	}
	if kind != '$' || length == 0 || length > longestName {
		return errNoCommand
	}
	name, err := s.in.Peek(int(length) + 2)
	if err != nil {
		return cutShort(err)
	}
	s.head = append(s.head, name...)
	s.name, s.left = s.head[len(s.head)-len(name):len(s.head)-2], count-1
	_, err = s.in.Discard(len(name))
	return err
}

// line adds one with a number to head.
func (s *stream) line() (kind byte, n int64, err error) {
	line, err := s.in.ReadSlice('\n')
	if err != nil {
		if len(line) > 0 {
			err = cutShort(err)
		}
		return 0, 0, err
	}
	if len(line) < len("*0\r\n") {
		return 0, 0, errNoCommand
	}
	if n, err = strconv.ParseInt(string(line[1:len(line)-2]), 10, 64); err != nil || n < 0 || n > 1<<60 {
		return 0, 0, errNoCommand
	}
	s.head = append(s.head, line...)
	return line[0], n, nil
}

func (s *stream) is(name string) bool { return bytes.EqualFold(s.name, []byte(name)) }

// pass writes the whole command that next began. Its name is gone then.
func (s *stream) pass(to io.Writer) error {
	for rest := int64(0); ; s.left-- {
		if _, err := to.Write(s.head); err != nil {
			return err
		}
		s.offset += int64(len(s.head)) + rest
		for rest > 0 {
			part, err := s.in.Peek(int(min(rest, int64(s.in.Size()))))
			if err != nil {
				return cutShort(err)
			}
			if _, err := to.Write(part); err != nil {
				return err
			}
			passed, _ := s.in.Discard(len(part)) // they are there
			rest -= int64(passed)
		}
		if s.head, s.name = s.head[:0], nil; s.left == 0 {
			return nil
		}
		kind, length, err := s.line()
		if err != nil {
			return cutShort(err)
		}
		if kind != '$' {
			return errNoCommand
		}
		rest = length + 2
	}
}

func cutShort(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// sieve keeps of a server's stream what changes data.
type sieve struct {
	out *packer
	// dropped are the bytes since the last command that was kept. Those at the end need no line.
	dropped int64
}

// sift reads up to an offset that a master had, which is never within a command.
func (v *sieve) sift(s *stream, until int64) error {
	for s.offset < until {
		from := s.offset
		if err := s.next(); err != nil {
			return err
		}
		if s.is("PING") || s.is("REPLCONF") || s.is("PUBLISH") || s.is("SPUBLISH") {
			if err := s.pass(io.Discard); err != nil {
				return err
			}
			v.dropped += s.offset - from
			continue
		}
		if v.dropped > 0 {
			if _, err := fmt.Fprintf(v.out, "#%d\r\n", v.dropped); err != nil {
				return err
			}
			v.dropped = 0
		}
		if err := s.pass(v.out); err != nil {
			return err
		}
	}
	if s.offset > until {
		return fmt.Errorf("%w: offset %d is within one", errNoCommand, until)
	}
	return nil
}

// take gives what was kept since the last time.
func (v *sieve) take() ([]Piece, error) {
	v.dropped = 0
	return v.out.take()
}
