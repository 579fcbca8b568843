package tempserver

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/osdep"
	"github.com/redfleet/redfleet/internal/sys/safefile"
)

// Log describes a file of commands.
type Log struct {
	// UsesClock is set if an engine that loads the commands now can get another result than it had then (hazard E7).
	UsesClock bool
	// Intact is the length without an incomplete command or transaction at the end, which a crash can leave.
	Intact int64
	Torn   bool
}

// ScanLog reads an increment of an AOF. It fails if the file is damaged before its end.
func ScanLog(ctx context.Context, path string) (log Log, _ error) {
	file, err := safefile.Open(path)
	if err != nil {
		return log, err
	}
	defer file.Close()
	in, inTransaction := &commandReader{in: bufio.NewReaderSize(file, 1<<16)}, false
	var raw bytes.Buffer
	for ctx.Err() == nil {
		raw.Reset()
		name, err := in.next(&raw)
		if err != nil {
			if _, end := in.in.Peek(1); !errors.Is(end, io.EOF) {
				return log, fmt.Errorf("%s: %w", path, err)
			}
			log.Torn = inTransaction || !errors.Is(err, io.EOF)
			return log, nil
		}
		log.UsesClock = log.UsesClock || usesClock(name, raw.Bytes())
		if inTransaction = name == "MULTI" || inTransaction && name != "EXEC"; !inTransaction {
			log.Intact = in.at
		}
	}
	return log, context.Cause(ctx)
}

// usesClock reports whether a logged command lets data outlive an expiry. Without one, all that a load wrongly treats as
// expired has expired by now.
func usesClock(name string, raw []byte) bool {
	if name == "XADD" && bytes.Contains(bytes.ToUpper(raw[:min(len(raw), 4<<10)]), []byte("\nIDMP")) {
		_, length, _ := idempotence(arguments(raw))
		return length > 0
	}
	return name == "HPERSIST" || name == "HPEXPIREAT" || name == "HSETEX"
}

// Compact returns the path of a snapshot that has the data of files, and that the engine has been able to load (hazard
// E14). That is files.Base if there are no increments, and otherwise a new file in the directory work.
func Compact(ctx context.Context, e engine.Engine, files Files, work string) (snapshot string, _ error) {
	snapshot = files.Base
	if len(files.Increments) > 0 {
		snapshot = filepath.Join(work, "replayed.rdb")
		if err := withLoaded(ctx, e, files, work, func(s *Server) error {
			return s.withSnapshot(ctx, func(path string) error { return safefile.Link(path, snapshot) })
		}); err != nil {
			return "", err
		}
	}
	return snapshot, withLoaded(ctx, e, Files{Base: snapshot}, work, func(*Server) error { return nil })
}

// withLoaded passes a server that has loaded files to use. Root may call it with a directory work that belongs to e.RunAs,
// who can replace any path in it with a symbolic link at any time. It therefore writes only through a descriptor.
func withLoaded(ctx context.Context, e engine.Engine, files Files, work string, use func(*Server) error) error {
	private, err := safefile.MkdirPrivate(work)
	if err != nil {
		return err
	}
	defer private.Close() // the caller removes work
	pinned := osdep.ShortPath(private)
	if err := withLoadedIn(ctx, e, files, pinned, use); err != nil {
		return errors.New(strings.ReplaceAll(err.Error(), pinned, private.Name())) // the descriptor means nothing to an operator
	}
	return nil
}

// withLoadedIn runs the server in a new directory under parent, which e.RunAs must be unable to list or change. That user
// cannot guess the name, and so cannot enter the directory before it has been filled and handed over.
func withLoadedIn(ctx context.Context, e engine.Engine, files Files, parent string, use func(*Server) error) error {
	path := filepath.Join(parent, rand.Text())
	if err := os.Mkdir(path, 0o700); err != nil {
		return err
	}
	d, err := lockDir(path)
	if err != nil {
		return err
	}
	defer func() { _ = d.Remove() }() // the caller removes parent
	s, err := startFrom(ctx, e, d, files, nil)
	if err != nil {
		return err
	}
	defer s.Stop()
	return use(s)
}
