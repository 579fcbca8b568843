package tempserver

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/format/rdb"
)

// Split takes those keys out of the directory's snapshot that no later command names, and sets d.Snapshot to them. A
// server then needs memory only for the others. After an error, the directory is unchanged.
func (d *Dir) Split(ctx context.Context) error {
	var snapshot *keycopy.Snapshot
	err := d.divide(ctx, func(whole *os.File, named func(string) bool, rest io.Writer) (err error) {
		snapshot, err = keycopy.SplitSnapshot(ctx, whole, named, rest)
		return err
	})
	if err == nil {
		d.Snapshot = snapshot
	}
	return err
}

// StartExtract is like Split, but writes the keys to out, as the beginning of an RDB file, and sets d.Extract. A server's
// Save adds the others. After an error, out may have been written to.
func (d *Dir) StartExtract(ctx context.Context, out io.Writer) error {
	var extract *rdb.Extract
	err := d.divide(ctx, func(whole *os.File, named func(string) bool, rest io.Writer) (err error) {
		defer context.AfterFunc(ctx, func() { _ = whole.Close() })()
		stays := func(name string) bool { return named(name) || keycopy.IsOwnKey(name) }
		extract, err = rdb.StartExtract(whole, stays, out, rest)
		return err
	})
	if err == nil {
		d.Extract = extract
	}
	return err
}

// divide replaces the directory's snapshot with what take writes to rest. named selects the keys that later commands may name.
func (d *Dir) divide(ctx context.Context, take func(whole *os.File, named func(string) bool, rest io.Writer) error) error {
	base, increments, err := rdb.Listed(d.manifest())
	if err != nil {
		return err
	}
	if !isSnapshot(base) {
		return errors.New("it does not begin with a snapshot")
	}
	logSize := totalSize(increments...)
	named := &nameFilter{maphash.MakeSeed(), make([]byte, min(4<<10+16*logSize, 4<<20))}
	for _, path := range increments {
		if err := withFile(path, func(in io.Reader) error { return named.addArguments(ctx, in) }); err != nil {
			return err
		}
	}
	entry, err := os.Lstat(base)
	if err != nil {
		return err
	}
	whole, err := os.Open(base)
	if err != nil {
		return err
	}
	stamp, err := stampOf(whole)
	if err != nil {
		return errors.Join(err, whole.Close())
	}
	rest, err := os.CreateTemp(d.Path, "rest")
	if err != nil {
		return errors.Join(err, whole.Close())
	}
	out := bufio.NewWriterSize(fittingWriter{d, rest}, 1<<20)
	if err = cmp.Or(take(whole, named.mayHave, out), out.Flush(), rest.Close()); err == nil {
		err = os.Rename(rest.Name(), base) // this replaces a link, not its target
	}
	if err != nil {
		return errors.Join(err, whole.Close(), os.Remove(rest.Name()))
	}
	d.whole = whole
	d.stamp = stamp
	d.logSize = logSize
	d.HoldsSnapshot = entry.Mode().IsRegular()
	return nil
}

// fileStamp identifies the content of an RDB file. Each pass over the file verifies the checksum.
type fileStamp struct {
	size, modified int64
	checksum       [8]byte
}

func stampOf(file *os.File) (s fileStamp, _ error) {
	stat, err := file.Stat()
	if err != nil {
		return s, err
	}
	s.size, s.modified = stat.Size(), stat.ModTime().UnixNano()
	if at := s.size - int64(len(s.checksum)); at >= 0 {
		_, err = file.ReadAt(s.checksum[:], at)
	}
	return s, err
}

// CheckUnchanged fails if the file that d.Snapshot reads was modified after Split opened it.
func (d *Dir) CheckUnchanged() error {
	if d.Snapshot == nil {
		return nil
	}
	now, err := stampOf(d.whole)
	if err == nil && now != d.stamp {
		return fmt.Errorf("%s was modified after it was checked; restore a copy that nothing writes to",
			filepath.Base(d.whole.Name()))
	}
	return err
}

// checkLogsUnchanged fails if commands were appended after Split, since they can name keys that it took out.
func (d *Dir) checkLogsUnchanged(logs []string) error {
	if d.Snapshot != nil && totalSize(logs...) != d.logSize {
		return errors.New("a server is still writing to the files; restore a copy of them")
	}
	return nil
}

// fittingWriter leaves the disk's reserve free.
type fittingWriter struct {
	dir *Dir
	out io.Writer
}

func (w fittingWriter) Write(p []byte) (int, error) {
	if err := w.dir.Fits(int64(len(p))); err != nil {
		return 0, err
	}
	return w.out.Write(p)
}

// localCommands read and change no keys other than their arguments. FLUSHDB, SWAPDB, SORT and scripts are not among them.
const localCommands = `SELECT MULTI EXEC PING REPLCONF PUBLISH SPUBLISH FUNCTION SCRIPT
DEL UNLINK RENAME RENAMENX COPY MOVE RESTORE RESTORE-ASKING EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST
SET SETNX SETEX PSETEX MSET MSETNX GETSET GETDEL APPEND SETRANGE INCR DECR INCRBY DECRBY INCRBYFLOAT
SETBIT BITOP BITFIELD PFADD PFMERGE PFCOUNT GEOADD GEOSEARCHSTORE GEORADIUS GEORADIUSBYMEMBER
LPUSH RPUSH LPUSHX RPUSHX LPOP RPOP LINSERT LSET LREM LTRIM LMOVE RPOPLPUSH
SADD SREM SMOVE SINTERSTORE SUNIONSTORE SDIFFSTORE
HSET HSETNX HMSET HDEL HINCRBY HSETEX HGETDEL HPEXPIREAT HPERSIST
ZADD ZINCRBY ZREM ZPOPMIN ZPOPMAX ZREMRANGEBYSCORE ZREMRANGEBYRANK ZREMRANGEBYLEX
ZRANGESTORE ZUNIONSTORE ZINTERSTORE ZDIFFSTORE XADD XDEL XTRIM XSETID XGROUP XCLAIM XACK`

// nameFilter is a set of names in a fixed amount of memory. The more it has, the more others it appears to have.
type nameFilter struct {
	seed maphash.Seed
	bits []byte
}

func (n *nameFilter) locate(name string) (*byte, byte) {
	hash := maphash.String(n.seed, name)
	return &n.bits[hash/8%uint64(len(n.bits))], 1 << (hash % 8)
}

func (n *nameFilter) mayHave(name string) bool {
	at, bit := n.locate(name)
	return *at&bit != 0
}

// addArguments adds every argument of every command, which saves knowing which are keys and in which database.
func (n *nameFilter) addArguments(ctx context.Context, log io.Reader) error {
	local := map[string]bool{}
	for name := range strings.FieldsSeq(localCommands) {
		local[name] = true
	}
	in := &commandReader{in: bufio.NewReaderSize(log, 1<<16)}
	for raw := new(bytes.Buffer); ctx.Err() == nil; raw.Reset() {
		switch name, err := in.next(raw); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case raw.Len() > 0 && !local[name]:
			return fmt.Errorf("%.40q can affect any key", name)
		}
		for _, arg := range arguments(raw.Bytes()) {
			at, bit := n.locate(arg)
			*at |= bit
		}
	}
	return context.Cause(ctx)
}
