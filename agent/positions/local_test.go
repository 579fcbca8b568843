package positions

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/ha/newest"
	"github.com/redfleet/redfleet/internal/redis/redistest"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// recordedCopy is a real server with the record that its agent would keep.
type recordedCopy struct {
	*redistest.Proc
	node, dir string
	record    newest.PositionRecord
}

func (c *recordedCopy) files(t *testing.T) newest.Files {
	files, err := rdb.Inspect(c.dir, rdb.DefaultNames())
	errtest.Must(t, err)
	return Describe(files, true)
}

func (c *recordedCopy) sample(t *testing.T) {
	offset, err := strconv.ParseInt(c.Info("master_repl_offset"), 10, 64)
	errtest.Must(t, err)
	id := c.Info("master_replid")
	c.record = newest.PositionRecord{History: []newest.Span{{Term: newest.Term{Count: 2}, ReplID: id}}, Master: c.Info("role") == "master"}
	c.record.Add(newest.Sample{Position: c.record.Live(id, offset, "", time.Now()), AOF: c.files(t).AOF}, "", time.Now())
}

// losePower kills the server, replaces the last bytes of its AOF with zeros, and returns its answer after the reboot.
func (c *recordedCopy) losePower(t *testing.T, unwritten int) newest.Answer {
	c.Stop(syscall.SIGKILL)
	path := filepath.Join(c.dir, "appendonly.aof")
	if parts, _ := filepath.Glob(filepath.Join(c.dir, "appendonlydir", "*.incr.aof")); len(parts) > 0 {
		path = parts[len(parts)-1]
	}
	content, err := os.ReadFile(path)
	errtest.Must(t, err)
	clear(content[len(content)-unwritten:])
	errtest.Must(t, os.WriteFile(path, content, 0o600))
	return newest.AtRest(c.record, newest.Memory{}, newest.Stopped{Node: c.node, Files: c.files(t), Master: c.record.Master, Boot: "next"})
}

// The older copy was sampled after a message that the newer copy's position lacks, and so has the higher offset.
//
//suite:engines
func TestOneMoreWriteWinsAfterAPowerCut(t *testing.T) {
	const lastWrite = "*3\r\n$3\r\nSET\r\n$4\r\nlast\r\n$5\r\nvalue\r\n"
	for name, c := range map[string]struct{ older, unwritten int }{
		"the master lacks it":          {0, len(lastWrite)},
		"the replica lacks it":         {1, len(lastWrite)},
		"it is torn on the master":     {0, len("$5\r\nvalue\r\n")},
		"it is torn inside of its key": {0, len("st\r\n$5\r\nvalue\r\n")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var copies []*recordedCopy
			conf := []string{"appendonly yes", "appendfsync always", "repl-diskless-sync-delay 0"}
			for _, node := range []string{"n1", "n2"} {
				dir := t.TempDir()
				proc, addr := redistest.Serve(t, dir, "", conf...)
				copies = append(copies, &recordedCopy{Proc: proc, node: node, dir: dir})
				if node == "n1" { // before Redis 7, this key will be in the RDB preamble of the replica's AOF
					proc.Do("SET", "first", "a value\r\n*1\r\nwith lines")
				}
				conf = append(conf, fmt.Sprint("replicaof ", addr.Host, " ", addr.Port))
			}
			master, replica, older, newer := copies[0], copies[1], copies[c.older], copies[1-c.older]
			replicate := func(args ...any) {
				master.Do(args...)
				waittest.For(t, waittest.Limit, "the replica has logged the command", func() bool {
					return replica.Info("master_repl_offset") == master.Info("master_repl_offset") && replica.Info("master_link_status") == "up" &&
						replica.Info("aof_rewrite_scheduled") == "0" && replica.Info("aof_rewrite_in_progress") == "0"
				})
			}
			for i := range 8 {
				replicate("SET", i, "a value\r\n*1\r\nwith lines")
				replicate("INCRBY", "sum", i)
			}
			newer.sample(t)
			replicate("PUBLISH", "channel", strings.Repeat("hello", 100))
			older.sample(t)
			replicate("SET", "last", "value")

			answers := newest.Case{Answers: []newest.Answer{older.losePower(t, c.unwritten), newer.losePower(t, 0)}}
			if answers.Decide(newer.node).Outcome != newest.Leads || answers.Decide(older.node).Outcome != newest.Behind {
				t.Errorf("%s does not win: %+v", newer.node, answers.Answers)
			}
		})
	}
}
