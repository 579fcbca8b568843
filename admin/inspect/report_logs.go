package inspect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/security/redact"
	"github.com/redfleet/redfleet/internal/sys/safefile"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

const (
	// addedPrefix begins the names of the logs that a request adds.
	addedPrefix = "added-"

	rootAdvice      = "run redfleet report as root on a node"
	containerAdvice = "pipe the output of kubectl logs or docker compose logs into redfleet report --log -"
)

// addLogs adds the logs of a lab or of this host, and those that the request names.
func (r *report) addLogs(ctx context.Context, request ReportRequest, state admin.State) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if request.LabDir != "" {
		r.addFiles(ctx, request.LabDir, "log/*.log", "*/log/*.log", "*/data/*/*.log")
	} else {
		r.addHostLogs(ctx, request, state)
	}
	for i, file := range request.Logs {
		name := fmt.Sprintf("%s%d.log", addedPrefix, i+1)
		r.addLog(ctx, name, "check the file given to --log, or that its command prints a log and exits", func() (string, error) {
			if file == "-" {
				return readLog(name, request.Stdin)
			}
			f, err := os.Open(textfile.Path(file)) // may be a pipe
			if err != nil {
				return "", err
			}
			defer f.Close()
			return readLog(name, f)
		})
	}
}

// addHostLogs adds the journal and the instances' log files, and notes the logs that are elsewhere.
func (r *report) addHostLogs(ctx context.Context, request ReportRequest, state admin.State) {
	agent, _, err := specfile.AgentSettings(request.AgentFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.lacks("the instances' log files", err, "correct "+request.AgentFile+", or "+rootAdvice)
	} else if agent = agent.WithDefaults(); err == nil {
		r.addFiles(ctx, agent.DataDir, "*/*.log")
		r.addFiles(ctx, agent.StateDir, "log/*.log")
	}
	if agent.Supervisor == specfile.SupervisorContainer {
		if len(request.Logs) == 0 {
			r.lacks("the logs of the daemons and of other containers", errors.New("only the container runtime has them"), containerAdvice)
		}
		return
	}
	r.addJournal(ctx)
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(state.Records.Reports)), func(node string) bool { return node == agent.Node })
	r.lacks("the logs of "+cmp.Or(strings.Join(others, ", "), "other nodes"), errors.New("only this host's logs are read"),
		"also run redfleet report on the affected nodes and on the leading coordinator's host")
}

// addFiles adds the logs in dir that match the patterns. It follows no link to a file, which a server could have planted.
func (r *report) addFiles(ctx context.Context, dir string, patterns ...string) {
	names, err := within(ctx, func() (names []string, err error) {
		for _, pattern := range patterns {
			found, _ := fs.Glob(os.DirFS(dir), pattern) // the patterns are valid
			names = append(names, found...)
		}
		_, err = os.ReadDir(dir) // Glob hides errors
		return names, err
	})
	if err != nil {
		r.lacks("the log files in "+dir, err, "check the directory, or "+rootAdvice)
	}
	for _, name := range names {
		r.addLog(ctx, name, "check the file, or "+rootAdvice, func() (string, error) {
			f, err := safefile.Open(filepath.Join(dir, name))
			if err != nil {
				return "", err
			}
			defer f.Close()
			return readLog(path.Base(name), f)
		})
	}
}

// addJournal adds the journal of each of redfleet's units, so that a noisy one does not displace the others.
func (r *report) addJournal(ctx context.Context) {
	out, err := journalctl(ctx, "--field=_SYSTEMD_UNIT")
	units := slices.DeleteFunc(strings.Fields(string(out)), func(unit string) bool { return !strings.HasPrefix(unit, "redfleet-") })
	if len(units) == 0 {
		r.lacks("the journal", cmp.Or(err, errors.New("it shows no redfleet unit to this user")),
			rootAdvice+"; for containers, "+containerAdvice)
	}
	for _, unit := range slices.Sorted(slices.Values(units)) {
		r.addLog(ctx, "journal/"+unit+".log", rootAdvice, func() (string, error) { return readJournal(ctx, unit) })
	}
}

// readJournal returns the last entries of a unit, redacted. journalctl omits messages above 4 KB.
func readJournal(ctx context.Context, unit string) (string, error) {
	out, err := journalctl(ctx, "--unit="+unit, "--lines=4000", "--output=json", "--output-fields=MESSAGE,_COMM")
	var log strings.Builder
	for line := range bytes.Lines(out) {
		var entry struct {
			Micros  int64  `json:"__REALTIME_TIMESTAMP,string"`
			Program string `json:"_COMM"`
			Message string `json:"MESSAGE"`
		}
		_ = json.Unmarshal(line, &entry) // a binary message stays empty
		source := strings.TrimPrefix(unit, "redfleet-")
		if entry.Program == "redfleet" || entry.Program == "systemd" { // they also write to an instance's journal
			source = "agent"
		}
		fmt.Fprintln(&log, time.UnixMicro(entry.Micros).UTC().Format("2006-01-02T15:04:05.000Z"),
			redact.Line(source, cmp.Or(entry.Message, redact.Removed)))
	}
	return log.String(), err
}

func journalctl(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "journalctl", args...)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("journalctl: %w: %s", cmp.Or(ctx.Err(), err), bytes.TrimSpace(exit.Stderr))
	}
	return out, err
}

// readLog returns the last whole lines of a log, redacted.
func readLog(name string, from io.Reader) (string, error) {
	if file, ok := from.(io.Seeker); ok {
		_, _ = file.Seek(-maxLogBytes-1, io.SeekEnd) // fails for a pipe or a shorter file
	}
	var tail bytes.Buffer
	for {
		_, err := io.CopyN(&tail, from, maxLogBytes)
		tail.Next(max(0, tail.Len()-maxLogBytes-1))
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return "", err
		}
	}
	if tail.Len() > maxLogBytes {
		_, _ = tail.ReadBytes('\n') // the line may begin inside a quoted key name
	}
	text := tail.Bytes()
	if decoded, err := textfile.Text(text); err == nil {
		text = decoded
	}
	log := redact.Log(name, string(text))
	if log == redact.Removed+"\n" || log == "" && strings.HasPrefix(name, addedPrefix) {
		return "", errors.New("it has no line that redfleet recognizes; it must be UTF-8 text as a daemon or server wrote it")
	}
	return log, nil
}

func (r *report) addLog(ctx context.Context, name, advice string, read func() (string, error)) {
	if text, err := within(ctx, read); err != nil {
		r.lacks("logs/"+name, err, advice)
	} else {
		r.add("logs/"+name, text)
	}
}

// within abandons read when ctx is done, because a read from a hung disk or an open pipe cannot be interrupted.
func within[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	if ctx.Err() == nil {
		go func() {
			var err error
			result, err = read()
			done <- err
		}()
	}
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, fmt.Errorf("the logs could not be read within %s", reportTimeout)
	}
}
