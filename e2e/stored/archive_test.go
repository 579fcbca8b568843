package stored

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// header starts a file in an archive, and has its name, modification time and encoding. The content and a newline follow.
var header = regexp.MustCompile(`(?m)^-- (.+) (\S+) (text|base64) --\n`)

type file struct {
	content []byte
	// modified is kept because it decides between a snapshot and an AOF.
	modified time.Time
}

// archive holds files by name.
type archive map[string]file

// readArchive reads the archive at name or, if it is large, at name.gz.
func readArchive(t *testing.T, name string) archive {
	t.Helper()
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		text, err = os.ReadFile(name + ".gz")
		errtest.Must(t, err)
		text, err = gunzip(text)
	}
	errtest.Must(t, err)
	files, contents := archive{}, header.Split(string(text), -1)[1:]
	for i, fields := range header.FindAllStringSubmatch(string(text), -1) {
		f := file{content: bytes.TrimSuffix([]byte(contents[i]), []byte("\n"))}
		f.modified, err = time.Parse(time.RFC3339Nano, fields[2])
		errtest.Must(t, err)
		if fields[3] == "base64" {
			f.content, err = base64.StdEncoding.DecodeString(contents[i])
			errtest.Must(t, err)
		}
		files[fields[1]] = f
	}
	if len(files) == 0 {
		t.Fatalf("%s has no files", name)
	}
	return files
}

func gunzip(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// extract writes the files to a new directory, and returns it.
func (a archive) extract(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for name, f := range a {
		name = filepath.Join(dir, name)
		errtest.Must(t, os.MkdirAll(filepath.Dir(name), 0o700))
		errtest.Must(t, os.WriteFile(name, f.content, 0o600))
		errtest.Must(t, os.Chtimes(name, f.modified, f.modified))
	}
	return dir
}

func matches(pattern, name string) bool { return errtest.Value(path.Match(pattern, name)) }
