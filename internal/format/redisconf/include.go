package redisconf

import (
	"fmt"
	"path/filepath"
)

// maxIncludes is the maximum include depth.
const maxIncludes = 8

// WithIncludes returns a copy of the file at path in which each include line is replaced by the files that it names.
// It assumes that the engine started in the file's directory.
func (f *File) WithIncludes(path string, read func(path string) ([]byte, error)) (*File, error) {
	return f.withIncludes(path, read, 0)
}

func (f *File) withIncludes(path string, read func(path string) ([]byte, error), depth int) (*File, error) {
	if depth > maxIncludes {
		return nil, fmt.Errorf("%s: includes are nested more than %d deep", path, maxIncludes)
	}
	out := &File{}
	for _, l := range f.lines {
		if l.name != "include" || len(l.args) != 1 {
			out.lines = append(out.lines, l)
			continue
		}
		pattern := l.args[0]
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(filepath.Dir(path), pattern)
		}
		found, err := filepath.Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("%s: include %q: %w", path, pattern, err)
		}
		for _, file := range found {
			text, err := read(file)
			if err != nil {
				return nil, err
			}
			more, err := Parse(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			if more, err = more.withIncludes(file, read, depth+1); err != nil {
				return nil, err
			}
			out.lines = append(out.lines, more.lines...)
		}
	}
	return out, nil
}
