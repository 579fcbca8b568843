package apply

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/redfleet/redfleet/internal/format/rdb"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// readOrigin returns an adopted instance's configuration with the lines of its included files, or nil if it is missing.
func readOrigin(conf string) (*redisconf.File, error) {
	f, err := ReadConf(conf)
	if f == nil || err != nil {
		return nil, err
	}
	main, err := os.Stat(conf)
	if err != nil {
		return nil, err
	}
	read := func(path string) ([]byte, error) {
		return textfile.ReadRegular(path, textfile.MaxSize, func(included fs.FileInfo) error { return mayInclude(main, included) })
	}
	return redisconf.Includes{Glob: filepath.Glob, Read: read}.Expand(f, conf)
}

// mayInclude keeps a user who can write a configuration from having root copy a file that this user cannot read.
func mayInclude(conf, included fs.FileInfo) error {
	c, _ := conf.Sys().(*syscall.Stat_t)
	i, _ := included.Sys().(*syscall.Stat_t)
	onlyRootWrites := c.Uid == 0 && conf.Mode()&0o022 == 0
	sameOwner := c.Uid != 0 && c.Uid == i.Uid
	sameGroup := c.Gid != 0 && c.Gid == i.Gid && included.Mode()&0o040 != 0
	if onlyRootWrites || sameOwner || sameGroup || included.Mode()&0o004 != 0 {
		return nil
	}
	return errors.New("give it the owner or the group of the file that includes it")
}

// namesIn returns the names of the data files in a configuration, which may be nil.
func namesIn(f *redisconf.File) rdb.Names {
	names := rdb.DefaultNames()
	for directive, name := range map[string]*string{"dbfilename": &names.RDB, "appendfilename": &names.AOF, "appenddirname": &names.AOFDir} {
		if value := lastValue(f, directive); value != "" {
			*name = value
		}
	}
	return names
}

func lastValue(f *redisconf.File, directive string) string {
	if f == nil {
		return ""
	}
	lines := f.Get(directive)
	if len(lines) == 0 || len(lines[len(lines)-1]) != 1 {
		return ""
	}
	return lines[len(lines)-1][0]
}

// SameFiles returns an error if conf names other data files than these. It accepts a symlink to dir, or an unused directory.
func SameFiles(conf, dir string, names rdb.Names) error {
	f, err := readOrigin(conf)
	if f == nil || err != nil {
		return err
	}
	now := namesIn(f)
	if !names.Valid() {
		return fmt.Errorf("%s names a data file outside its directory", conf)
	}
	if names.AOF == noAOF {
		if strings.EqualFold(lastValue(f, "appendonly"), "yes") {
			return fmt.Errorf("%s now sets appendonly yes, but the AOF in %s may be another server's: save this server's "+
				"data as its RDB file, and restore appendonly no", conf, dir)
		}
		now.AOF = noAOF
	}
	if other := lastValue(f, "dir"); other != dir && otherData(other, dir, now) {
		return changedLine(conf, "dir", other, dir)
	}
	return errors.Join(changedLine(conf, "dbfilename", now.RDB, names.RDB), changedLine(conf, "appendfilename", now.AOF, names.AOF),
		changedLine(conf, "appenddirname", now.AOFDir, names.AOFDir))
}

func changedLine(conf, directive, is, was string) error {
	if is == was {
		return nil
	}
	return fmt.Errorf("%s now sets %s %s, but the instance was adopted with %s: move its data back and restore that line first",
		conf, directive, is, was)
}

// otherData reports whether dir is a different directory and contains data.
func otherData(dir, than string, names rdb.Names) bool {
	is, err := os.Stat(dir)
	if err != nil || !filepath.IsAbs(dir) {
		return false
	}
	if was, err := os.Stat(than); err == nil && os.SameFile(is, was) {
		return false
	}
	files, err := rdb.Inspect(dir, names)
	return err != nil || files.Dataset().Present
}
