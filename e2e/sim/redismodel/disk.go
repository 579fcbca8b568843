package redismodel

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// disk performs the instances' file I/O and simulates write errors and power loss. The files are
// real, so agents and internal/format/rdb can read them.
type disk struct {
	readOnly map[string]bool
	// unsynced holds the length that each file would have after a power loss.
	unsynced map[string]loss
}

type loss struct {
	owner *Process
	keep  int64
}

func newDisk() disk { return disk{readOnly: map[string]bool{}, unsynced: map[string]loss{}} }

// refused returns EROFS if path is in a read-only directory.
func (d *disk) refused(path string) error {
	for dir, yes := range d.readOnly {
		if yes && (path == dir || strings.HasPrefix(path, dir+"/")) {
			return &os.PathError{Op: "open", Path: path, Err: syscall.EROFS}
		}
	}
	return nil
}

func (d *disk) read(path string) ([]byte, error) { return os.ReadFile(path) }

// writable returns an error if path cannot be created or opened for writing.
func (d *disk) writable(path string) error {
	if err := d.refused(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}

// replace writes a file atomically and marks it as synced.
func (d *disk) replace(path string, content []byte) error {
	if err := d.refused(path); err != nil {
		return err
	}
	temp := filepath.Join(filepath.Dir(path), "temp-"+filepath.Base(path))
	if err := os.WriteFile(temp, content, 0o600); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		_ = os.Remove(temp)
		return err
	}
	delete(d.unsynced, path)
	return stamp(path)
}

// create creates or truncates a file.
func (d *disk) create(path string) error {
	if err := d.refused(path); err != nil {
		return err
	}
	delete(d.unsynced, path)
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		return err
	}
	return stamp(path)
}

// rename renames a file. Unsynced data stays unsynced.
func (d *disk) rename(from, to string) error {
	if err := errors.Join(d.refused(from), d.refused(to)); err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	if l, known := d.unsynced[from]; known {
		delete(d.unsynced, from)
		d.unsynced[to] = l
	}
	return nil
}

// remove deletes a file and ignores errors, like a background unlink in Redis.
func (d *disk) remove(path string) {
	if d.refused(path) == nil {
		delete(d.unsynced, path)
		_ = os.Remove(path)
	}
}

// stamp sets a file's mtime to the World's time, because internal/format/rdb compares mtimes.
func stamp(path string) error {
	now := time.Now()
	return os.Chtimes(path, now, now)
}

// add appends to a file without syncing.
func (d *disk) add(p *Process, path, text string) error {
	if err := d.refused(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if _, known := d.unsynced[path]; !known {
		d.unsynced[path] = loss{p, info.Size()}
	}
	if _, err = f.WriteString(text); err != nil {
		return err
	}
	return stamp(path)
}

// sync marks a file's contents as durable.
func (d *disk) sync(path string) { delete(d.unsynced, path) }

// lose truncates a process's files to their synced length.
func (d *disk) lose(p *Process) {
	for path, l := range d.unsynced {
		if l.owner == p {
			_ = os.Truncate(path, l.keep)
			_ = stamp(path)
			delete(d.unsynced, path)
		}
	}
}

func (d *disk) makeDir(path string) error {
	if err := d.refused(path); err != nil {
		return err
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return fmt.Errorf("make %s: %w", path, err)
	}
	return nil
}
