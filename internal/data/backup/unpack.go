package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/resp"
)

// Unpack verifies a shard's pieces and creates dir/appendonlydir with the snapshot, the commands up
// to the recovery point and an AOF manifest. Engines from 7.0 load it with "appendonly yes", even
// outside a cluster. Unpack overwrites nothing and cleans up on error.
func (r *Repo) Unpack(ctx context.Context, f Found, shard int, dir string) (err error) {
	if shard < 0 || shard >= len(f.Manifest.Shards) {
		return fmt.Errorf("backup %s has no shard %d", f.Manifest.ID, shard)
	}
	names := rdb.DefaultNames()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	dir = filepath.Join(dir, names.AOFDir)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	base, commands := names.AOF+".1.base.rdb", names.AOF+".1.incr.aof"
	if err := create(filepath.Join(dir, base), func(w io.Writer) error { return r.copyPieces(ctx, f.Manifest.ID, f.Manifest.Shards[shard].Base, w) }); err != nil {
		return err
	}
	if err := create(filepath.Join(dir, commands), func(w io.Writer) error { return r.writeCommands(ctx, f, shard, w) }); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, names.AOF+".manifest"), fmt.Appendf(nil, "file %s seq 1 type b\nfile %s seq 1 type i\n", base, commands), 0o600)
}

func create(path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) //nolint:gosec // in a newly created directory
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, linkBuffer)
	return cmp.Or(fill(w), w.Flush(), f.Close())
}

func (r *Repo) copyPieces(ctx context.Context, id string, pieces []Piece, to io.Writer) error {
	for _, p := range pieces {
		name := r.name(backupsDir, id, p.Name)
		object, err := r.get(ctx, name)
		if err != nil {
			return err
		}
		err = r.unpack(name, p, object, func(plain io.Reader) error {
			_, err := io.Copy(to, plain)
			return err
		})
		_ = object.Close() // it was only read
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// writeCommands writes the backup's tail, and then the log.
func (r *Repo) writeCommands(ctx context.Context, f Found, shard int, to io.Writer) error {
	s := f.Manifest.Shards[shard]
	if _, err := to.Write(resp.Command("SELECT", strconv.Itoa(s.DB))); err != nil {
		return err
	}
	// Redis 6 replicates relative expiries, which a restore counts from the last timestamp. The tail has no other.
	if strings.HasPrefix(s.Version, "6.") {
		if _, err := fmt.Fprintf(to, "#TS:%d\r\n", f.Manifest.At.Unix()); err != nil {
			return err
		}
	}
	a := &appender{out: to, offset: s.BaseOffset, shard: shard}
	// A command can begin in one piece and end in the next.
	tail, into := io.Pipe()
	copied := make(chan error, 1)
	go func() {
		err := r.copyPieces(ctx, f.Manifest.ID, s.Tail, into)
		copied <- err
		into.CloseWithError(err)
	}()
	err := a.append(tail, s.BaseOffset, s.Offset)
	_, _ = io.Copy(io.Discard, tail) // a piece is checked at its end
	if err = cmp.Or(<-copied, err); err != nil {
		return err
	}
	for some := range slices.Chunk(f.path, readers) {
		small, err := r.fetch(ctx, some)
		for i, p := range some {
			if err == nil {
				err = r.appendPart(ctx, a, p, small[i], f.offsets[shard])
			}
		}
		if err != nil {
			return err
		}
	}
	if a.open {
		return damaged("backup "+f.Manifest.ID, "its recovery point is inside a transaction")
	}
	return nil
}

// fetch downloads small parts concurrently, since a day has thousands. Large parts are left nil.
func (r *Repo) fetch(ctx context.Context, parts []*logPart) ([][]byte, error) {
	small := make([][]byte, len(parts))
	var all errgroup.Group
	for i, p := range parts {
		if p.size > 4<<20 {
			continue
		}
		all.Go(func() error {
			object, err := r.get(ctx, r.name(logDir, p.name))
			if err != nil {
				return err
			}
			defer object.Close()
			small[i], err = io.ReadAll(io.LimitReader(object, p.size))
			return err
		})
	}
	return small, cmp.Or(all.Wait(), ctx.Err())
}

func (r *Repo) appendPart(ctx context.Context, a *appender, p *logPart, fetched []byte, until int64) error {
	name := r.name(logDir, p.name)
	var from io.Reader = bytes.NewReader(fetched)
	if fetched == nil {
		object, err := r.get(ctx, name)
		if err != nil {
			return err
		}
		defer object.Close()
		from = object
	}
	in := bufio.NewReader(from)
	var h partHeader
	if err := r.readSigned(name, in, &h); err != nil {
		return err
	}
	begin, end := h.From.Shards[a.shard].Offset, min(until, h.To.Shards[a.shard].Offset)
	if begin > a.offset {
		return damaged(name, "it does not continue the previous log part")
	}
	a.marks = append(a.marks[max(0, len(a.marks)-1):], h.Marks...)
	piece := h.Pieces[a.shard]
	if piece.Size == 0 {
		a.offset = max(a.offset, end)
		return nil
	}
	for _, other := range h.Pieces[:a.shard] {
		if _, err := io.CopyN(io.Discard, in, other.Size); err != nil && !errors.Is(err, io.EOF) { // then the piece is too short
			return fmt.Errorf("reading %s: %w", name, err)
		}
	}
	return r.unpack(name, piece, io.LimitReader(in, piece.Size), func(plain io.Reader) error { return a.append(plain, begin, end) })
}

// appender writes the stream of a shard as an append-only file.
type appender struct {
	out   io.Writer
	shard int
	// offset is the current position; open is set inside a transaction.
	offset int64
	open   bool
	// marks are the timestamps not yet written.
	marks []checkpoint
}

// append copies a commandFilter's output between two offsets, skipping commands already written.
func (a *appender) append(kept io.Reader, from, until int64) error {
	s := stream{in: bufio.NewReaderSize(kept, 32<<10), Stream: resp.Stream{Offset: from}}
	for s.Offset < until {
		begin := s.Offset
		err := s.next()
		switch {
		case errors.Is(err, io.EOF): // the rest changed nothing
			s.Offset, err = until, nil
		case err != nil || s.Name == nil:
		case begin < a.offset:
			err = s.copyCommand(io.Discard)
		default:
			a.open = s.Is("MULTI") || a.open && !s.Is("EXEC")
			if err = a.writeTimestamp(begin); err == nil {
				err = s.copyCommand(a.out)
			}
		}
		if err != nil {
			return err
		}
	}
	a.offset = max(a.offset, until)
	return nil
}

// writeTimestamp writes the AOF timestamp annotation for the command at offset.
func (a *appender) writeTimestamp(offset int64) (err error) {
	var second int64
	for len(a.marks) > 0 && a.marks[0].Offsets[a.shard] <= offset {
		second, a.marks = a.marks[0].Second, a.marks[1:]
	}
	if second != 0 {
		_, err = fmt.Fprintf(a.out, "#TS:%d\r\n", second)
	}
	return err
}
