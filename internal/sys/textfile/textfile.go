package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

// MaxSize is the file size limit. It is eight times Consul's record limit, to allow for comments
// and white space.
const MaxSize = 4 << 20

// Read reads a file and decodes it with Text. Pipes and terminals are read until EOF or a
// termination signal (ErrInterrupted).
func Read(path string) ([]byte, error) {
	path = Path(path)
	var b []byte
	err := Interruptible(func() (err error) {
		b, err = readAll(path, os.O_RDONLY, MaxSize, nil)
		return err
	})
	if err != nil {
		return nil, err
	}
	return decodeFile(path, b)
}

// ReadRegular is like Read, but requires a regular file of at most max bytes that passes allowed.
// It never waits for input.
func ReadRegular(path string, max int64, allowed func(fs.FileInfo) error) ([]byte, error) {
	path = Path(path)
	// Without O_NONBLOCK, opening a pipe with no writer blocks forever.
	b, err := readAll(path, os.O_RDONLY|syscall.O_NONBLOCK, max, func(info fs.FileInfo) error {
		if !info.Mode().IsRegular() {
			return fmt.Errorf("%s is not a regular file", path)
		}
		return allowed(info)
	})
	if err != nil {
		return nil, err
	}
	return decodeFile(path, b)
}

func decodeFile(path string, b []byte) ([]byte, error) {
	text, err := Text(b)
	if err != nil {
		return nil, fmt.Errorf("%s %w", path, err)
	}
	return text, nil
}

func readAll(path string, flag int, max int64, allowed func(fs.FileInfo) error) ([]byte, error) {
	f, err := os.OpenFile(path, flag, 0) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, fmt.Errorf("%s is a directory; specify a file", path)
	}
	if allowed != nil {
		if err := allowed(info); err != nil {
			return nil, err
		}
	}
	b, err := io.ReadAll(io.LimitReader(f, max+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > max {
		return nil, fmt.Errorf("%s is larger than %d bytes, the limit for this kind of file", path, max)
	}
	return b, nil
}

// Path expands a leading "~/", which no shell does for --key=~/fleet.key or inside a spec. A path
// that exists literally is returned unchanged.
func Path(path string) string {
	rest, ok := strings.CutPrefix(path, "~/")
	if !ok {
		return path
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return path
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return path
	}
	return filepath.Join(home, rest)
}

// ErrInterrupted indicates that a signal arrived while waiting for input.
var ErrInterrupted = errors.New("interrupted while waiting for input")

// Interruptible runs a blocking read, and abandons it with ErrInterrupted on a termination signal. This
// is needed because reads from terminals and pipes ignore contexts, and redfleet catches these
// signals to shut down gracefully.
func Interruptible(read func() error) error {
	ends := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		ends = append(ends, syscall.SIGHUP)
	}
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, ends...)
	defer signal.Stop(ended)
	done := make(chan error, 1)
	go func() { done <- read() }()
	select {
	case err := <-done:
		return err
	case <-ended:
		return ErrInterrupted
	}
}

// Shorten elides the middle of a message over 2,000 bytes, which may quote oversized input.
func Shorten(message string) string {
	const kept = 1000
	if len(message) <= 2*kept {
		return message
	}
	return strings.ToValidUTF8(fmt.Sprintf("%s…(%d more bytes)…%s", message[:kept], len(message)-2*kept, message[len(message)-kept:]), "")
}

// CountJSONValues estimates how many values a JSON text has without decoding it: decoding takes far more memory than the text.
func CountJSONValues(text []byte) (n int) {
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && (c == ',' || c == '[' || c == '{'):
			n++
		}
	}
	return n
}
