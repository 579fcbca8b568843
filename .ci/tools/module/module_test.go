// Package module checks that `go install` can fetch this project. A module zip cannot contain file
// names that are invalid on some systems, such as aux.go.
package module

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/zip"
)

const root = "../../.."

// file implements zip.File for a path relative to the repository root.
type file string

func (f file) Path() string                 { return string(f) }
func (f file) Lstat() (os.FileInfo, error)  { return os.Lstat(filepath.Join(root, string(f))) }
func (f file) Open() (io.ReadCloser, error) { return os.Open(filepath.Join(root, string(f))) }

func TestFiles(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "git", "-C", root, "ls-files", "-z").Output()
	if err != nil {
		t.Fatal(err)
	}
	var files []zip.File
	for name := range strings.SplitSeq(strings.TrimRight(string(out), "\x00"), "\x00") {
		files = append(files, file(name))
	}
	checked, err := zip.CheckFiles(files)
	if err != nil || checked.Err() != nil || len(checked.Valid) < 100 {
		t.Errorf("%d of %d files can be in a module: %v, %v", len(checked.Valid), len(files), err, checked.Err())
	}
}
