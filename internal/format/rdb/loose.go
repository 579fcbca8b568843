package rdb

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// aofPart is an AOF file named NAME.SEQ.base.rdb or NAME.SEQ.incr.aof.
type aofPart struct {
	name string
	seq  int64
	base bool
	info fs.FileInfo
}

// partsOf returns the parts and the temporary increment in an AOF directory.
func partsOf(aofDir string, names Names) (parts []aofPart, temp fs.FileInfo, err error) {
	entries, err := os.ReadDir(aofDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			continue
		}
		if err != nil {
			return nil, nil, err
		}
		if e.Name() == "temp-"+names.AOF+".incr" {
			temp = info
		} else if p, ok := partOf(e.Name(), names.AOF); ok {
			p.info = info
			parts = append(parts, p)
		}
	}
	return parts, temp, nil
}

func partOf(file, name string) (aofPart, bool) {
	rest, ok := strings.CutPrefix(file, name+".")
	fields := strings.Split(rest, ".")
	if !ok || len(fields) != 3 || fields[1] != "base" && fields[1] != "incr" {
		return aofPart{}, false
	}
	seq := number(fields[0])
	return aofPart{name: file, seq: seq, base: fields[1] == "base"}, seq > 0
}

func number(s string) int64 {
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// inspectLoose examines files that no manifest lists. If there is no AOF they count as data,
// although the engine would not load them.
func (f *Files) inspectLoose(aofDir string) error {
	if !f.aof.older {
		f.next = f.successor()
	}
	if f.AOFExists {
		return nil
	}
	for _, p := range f.aof.loose {
		holds, _, err := holdsData(filepath.Join(aofDir, p.name), p.info)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if holds {
			f.Loose, f.looseTime = true, later(f.looseTime, p.info.ModTime())
		}
	}
	return nil
}

// successor returns the files of a rewrite interrupted just before its manifest update: one base
// and one increment, numbered above the listed files and no older. They hold the newest data and
// are intact.
func (f *Files) successor() []aofPart {
	var next []aofPart
	for _, p := range f.aof.loose {
		newerBase := p.base && p.seq > f.aof.base && !p.info.ModTime().Before(f.aof.begun)
		newerIncrement := !p.base && p.seq > f.aof.incr
		if newerBase || newerIncrement {
			next = append(next, p)
		}
	}
	if len(next) != 2 || next[0].base == next[1].base {
		return nil
	}
	if next[1].base {
		slices.Reverse(next)
	}
	return next
}
