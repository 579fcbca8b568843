package container

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/sys/effect"
)

const (
	logPoll = 200 * time.Millisecond
	// A log of more than maxLogBytes is cut to its last keptLogBytes, in which the agent finds the cause of a crash.
	maxLogBytes  = 1 << 20
	keptLogBytes = 16 << 10
)

// logCopier copies the instances' log files to a writer. The instances write to files, so that a blocked stdout never
// blocks them.
type logCopier struct {
	dir string
	out io.Writer
	// copied holds the number of bytes already copied, by file name.
	copied map[string]int64
}

// newLogCopier skips the present content of the logs in dir, which an earlier container has printed.
func newLogCopier(dir string, out io.Writer) *logCopier {
	c := &logCopier{dir: dir, out: io.Discard, copied: map[string]int64{}}
	c.copyAll()
	c.out = out
	return c
}

func (c *logCopier) follow(ctx context.Context) {
	for ctxtime.Sleep(ctx, logPoll) == nil {
		c.copyAll()
	}
}

// copyAll copies the new lines of all logs. A file that cannot be read is retried by the next call.
func (c *logCopier) copyAll() {
	entries, _ := os.ReadDir(c.dir) // missing until the agent has started
	for _, e := range entries {
		if info, err := e.Info(); err == nil && info.Size() != c.copied[e.Name()] {
			c.copyFile(e.Name(), info.Size())
		}
	}
}

func (c *logCopier) copyFile(name string, size int64) {
	var f *os.File
	err := effect.New(nil).Do(context.Background(), "container: open a log to copy and shorten it", func(context.Context) (err error) {
		f, err = os.OpenFile(filepath.Join(c.dir, name), os.O_RDWR, 0)
		return err
	})
	if err != nil {
		return
	}
	defer f.Close()
	at := c.copied[name]
	if at > size { // truncated by someone else
		at = 0
	}
	lines := bufio.NewReader(io.NewSectionReader(f, at, math.MaxInt64-at))
	for {
		line, err := lines.ReadString('\n')
		if err != nil { // an incomplete line waits for its end
			break
		}
		fmt.Fprintf(c.out, "%s: %s", strings.TrimSuffix(name, ".log"), line)
		at += int64(len(line))
	}
	if at > maxLogBytes && keepTail(f, at) == nil {
		at = keptLogBytes
	}
	c.copied[name] = at
}

// keepTail removes all but the last keptLogBytes before end. It works in place, because the instance keeps the file
// open for appending. A line that is written during the call can be lost.
func keepTail(f *os.File, end int64) error {
	tail, err := io.ReadAll(io.NewSectionReader(f, end-keptLogBytes, maxLogBytes))
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(tail, 0); err != nil {
		return err
	}
	return f.Truncate(int64(len(tail)))
}
