package resp

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// commandsOf parses input in chunks of size bytes.
func commandsOf(input []byte, size int, stranger bool) (out []string, err error) {
	var c Commands
	for from, to := 0, 0; ; {
		command, used, err := c.Next(input[from:to], 1<<20, stranger)
		switch from += used; {
		case err != nil:
			return out, err
		case command != nil:
			out = append(out, string(bytes.Join(Args(nil, command, -1), []byte("|"))))
		case used == 0 && to == len(input):
			return out, nil
		case used == 0:
			to = min(len(input), to+size)
		}
	}
}

func TestCommands(t *testing.T) {
	for _, c := range []struct {
		name, input string
		stranger    bool
		want        []string
		fault       string
	}{
		{name: "two arrays", input: "*2\r\n$3\r\nGET\r\n$1\r\na\r\n*1\r\n$4\r\nPING\r\n", want: []string{"GET|a", "PING"}},
		{name: "any bytes", input: "*2\r\n$4\r\nECHO\r\n$5\r\n\r\n*\x00\xff\r\n", want: []string{"ECHO|\r\n*\x00\xff"}},
		{name: "an empty argument", input: "*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", want: []string{"ECHO|"}},
		{name: "typed, with either line end", input: "set a \"b c\"\r\n\r\nget 'a'\n", want: []string{"set|a|b c", "get|a"}},
		{name: "empty arrays get no reply", input: "*0\r\n*-1\r\n*1\r\n$1\r\nx\r\n", want: []string{"x"}},
		{name: "half a command", input: "*1\r\n$1\r\nx\r\n*2\r\n$3\r\nGET\r\n$5\r\nab", want: []string{"x"}},
		{name: "the longest argument", input: "*1\r\n$1048576\r\n"},
		{name: "a longer one", input: "*1\r\n$1048577\r\n", fault: "invalid bulk length"},
		{name: "a length that overflows", input: "*1\r\n$99999999999999999999999\r\n", fault: "invalid bulk length"},
		{name: "a negative length", input: "*1\r\n$-1\r\n", fault: "invalid bulk length"},
		{name: "a zero before it", input: "*1\r\n$01\r\nx\r\n", fault: "invalid bulk length"},
		{name: "minus zero", input: "*1\r\n$-0\r\n\r\n", fault: "invalid bulk length"},
		{name: "no length", input: "*1\r\n$\r\n", fault: "invalid bulk length"},
		{name: "a plus", input: "*+1\r\n", fault: "invalid multibulk length"},
		{name: "half a line end", input: "*1\rx", fault: "invalid multibulk length"},
		{name: "the most arguments", input: "*2147483647\r\n"},
		{name: "too many", input: "*2147483648\r\n", fault: "invalid multibulk length"},
		{name: "a length that is wrong", input: "*1\r\n$1\r\nxy\r\n", fault: "invalid CRLF in request"},
		{name: "no string", input: "*1\r\n:1\r\n", fault: "expected '$', got ':'"},
		{name: "quotes that do not close", input: "get \"a\n", fault: "unbalanced quotes in request"},
		{name: "the longest line", input: strings.Repeat("a", maxLineLength)},
		{name: "a line without end", input: strings.Repeat("a", maxLineLength+1), fault: "too big inline request"},
		{name: "a stranger's most", input: "*10\r\n$16384\r\n", stranger: true},
		{name: "a stranger's many", input: "*11\r\n", stranger: true, fault: "unauthenticated multibulk length"},
		{name: "a stranger's long", input: "*1\r\n$16385\r\n", stranger: true, fault: "unauthenticated bulk length"},
	} {
		for _, size := range []int{1, 3, 1 << 20} {
			got, err := commandsOf([]byte(c.input), size, c.stranger)
			var fault ProtocolError
			if errors.As(err, &fault); string(fault) != c.fault || !cmp.Equal(got, c.want) {
				t.Errorf("%s, in pieces of %d: got %q and %v, want %q and %q", c.name, size, got, err, c.want, c.fault)
			}
		}
	}
}

func replies() []string {
	return []string{"+OK\r\n", "-ERR x\r\n", ":-5\r\n", "$-1\r\n", "*-1\r\n", "*0\r\n", "$0\r\n\r\n", "$4\r\n\r\n+\n\r\n", "_\r\n", ",1.5\r\n", "#t\r\n",
		"(123456789012345678901234567890\r\n", "!3\r\nERR\r\n", "=6\r\ntxt:ab\r\n", "~2\r\n:1\r\n:2\r\n", "%2\r\n+a\r\n*1\r\n_\r\n+b\r\n%0\r\n",
		"|1\r\n+ttl\r\n:3\r\n+value\r\n", "*2\r\n|1\r\n+a\r\n+b\r\n:1\r\n:2\r\n", ">2\r\n+invalidate\r\n*1\r\n+k\r\n", "*2\r\n:1\r\n>1\r\n+pushed\r\n:2\r\n"}
}

// lengthsOf parses input in chunks of size bytes and returns the reply lengths. If forget is set,
// it buffers as little as possible.
func lengthsOf(input []byte, size int, forget bool) (out []int, err error) {
	var r Replies
	for began, from, to := 0, 0, 0; ; {
		n, err := r.Next(input[from:to])
		switch {
		case err != nil, n == 0 && to == len(input):
			return out, err
		case n > 0:
			from += n
			out, began = append(out, from-began), from
		case forget:
			from += r.Forget(to - from)
			fallthrough
		default:
			to = min(len(input), to+size)
		}
	}
}

func TestReplies(t *testing.T) {
	var want []int
	for _, reply := range replies() {
		want = append(want, len(reply))
	}
	for _, size := range []int{1, 2, 7, 1 << 20} {
		for _, forget := range []bool{false, true} {
			if got, err := lengthsOf([]byte(strings.Join(replies(), "")), size, forget); err != nil || !cmp.Equal(got, want) {
				t.Errorf("in pieces of %d, forgetting %v: %v, %v; want %v", size, forget, got, err, want)
			}
		}
	}
	for _, garbage := range []string{"HTTP/1.1 400\r\n", "$x\r\n", "?1\r\n", "*99999999999999\r\n"} {
		if _, err := lengthsOf([]byte(garbage), 1, false); !errors.Is(err, ErrReply) {
			t.Errorf("%q: %v", garbage, err)
		}
	}
}

func TestReadingAReply(t *testing.T) {
	message := []byte(">3\r\n$7\r\nmessage\r\n+c\r\n:12\r\n")
	var texts []string
	for _, item := range Items(message) {
		texts = append(texts, Text(item))
	}
	if !cmp.Equal(texts, []string{"message", "c", "12"}) || First(message) != "message" {
		t.Errorf("%q, first %q", texts, First(message))
	}
	if Items([]byte(":2\r\n")) != nil || First([]byte("*0\r\n")) != "" || Text([]byte("$-1\r\n")) != "" || First(Command(strings.Repeat("x", 99))) != "" {
		t.Error("something is read from nothing")
	}
	if got := Error("ERR a\r\n+OK"); string(got) != "-ERR a  +OK\r\n" || !Failed(got) || Failed([]byte(OK)) {
		t.Errorf("an error is written as %q", got)
	}
}

// FuzzCommands checks that the chunk size does not affect the parsed commands.
func FuzzCommands(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nGET\r\n$1\r\na\r\nset a \"b\"\n*0\r\n"), uint8(3))
	f.Fuzz(func(t *testing.T, input []byte, size uint8) {
		input = input[:min(len(input), maxLineLength)]
		whole, fault := commandsOf(input, len(input)+1, false)
		if got, err := commandsOf(input, int(size)+1, false); !errors.Is(err, fault) || !cmp.Equal(got, whole) {
			t.Errorf("%q and %v in pieces, %q and %v at once", got, err, whole, fault)
		}
	})
}

// FuzzReplies checks that the chunk size does not affect framing and that each reply can be
// decoded.
func FuzzReplies(f *testing.F) {
	f.Add([]byte(strings.Join(replies(), "")), uint8(3))
	f.Fuzz(func(t *testing.T, input []byte, size uint8) {
		whole, fault := lengthsOf(input, len(input)+1, false)
		if got, err := lengthsOf(input, int(size)+1, size%2 == 0); !errors.Is(err, fault) || !cmp.Equal(got, whole) {
			t.Errorf("%v and %v in pieces, %v and %v at once", got, err, whole, fault)
		}
		for _, n := range whole {
			_, _, _, input = Items(input[:n]), Text(input[:n]), First(input[:n]), input[n:]
		}
	})
}
