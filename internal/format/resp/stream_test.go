package resp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

// copyAll copies commands until an error, and returns their names and the annotations.
func copyAll(s *Stream, to io.Writer, in *bufio.Reader) (found []string, err error) {
	for err == nil {
		if err = s.Next(in); err == nil {
			found = append(found, string(s.Name)+string(s.Annotation))
			err = s.Copy(to, in)
		}
	}
	return found, err
}

func TestStreamCopiesCommandsLargerThanItsBuffer(t *testing.T) {
	set, ping := string(Command("SET", "", strings.Repeat("v", 10_000))), string(Command("ping"))
	input := set + "#TS:17\r\n" + ping
	var s Stream
	var out bytes.Buffer
	found, err := copyAll(&s, &out, bufio.NewReader(strings.NewReader(input)))
	if !errors.Is(err, io.EOF) || !slices.Equal(found, []string{"SET", "#TS:17", "ping"}) {
		t.Errorf("found %q, and then: %v", found, err)
	}
	if out.String() != set+ping || s.Offset != int64(len(input)) {
		t.Errorf("copied %d bytes up to offset %d", out.Len(), s.Offset)
	}
}

// TestStreamConsumesATornCommand checks what a caller needs to distinguish a torn end from damage before the end.
func TestStreamConsumesATornCommand(t *testing.T) {
	for _, whole := range []string{string(Command("SET", "key", "value")), "#TS:17\r\n"} {
		for length := 1; length < len(whole); length++ {
			in := bufio.NewReader(strings.NewReader(whole[:length]))
			_, err := copyAll(new(Stream), io.Discard, in)
			if !errors.Is(err, io.ErrUnexpectedEOF) || in.Buffered() > 0 {
				t.Errorf("%q: %v, with %d bytes left", whole[:length], err, in.Buffered())
			}
		}
	}
}

func TestStreamRejects(t *testing.T) {
	for name, input := range map[string]string{
		"an inline command":    "PING\r\n",
		"an empty line":        "\n",
		"no arguments":         "*0\r\n",
		"an empty name":        "*1\r\n$0\r\n\r\n",
		"a long name":          "*1\r\n$2000\r\n",
		"a null argument":      "*2\r\n$3\r\nGET\r\n$-1\r\n",
		"an integer argument":  "*2\r\n$3\r\nGET\r\n:1\r\n",
		"a line without CR":    "*1\n",
		"a line without limit": strings.Repeat("\x00", 5000),
	} {
		if _, err := copyAll(new(Stream), io.Discard, bufio.NewReader(strings.NewReader(input))); !errors.Is(err, ErrCommand) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
