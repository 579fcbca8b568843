package redisconf

import (
	"fmt"
	"path"
)

// maxIncludes is the maximum include depth.
const maxIncludes = 8

// Includes gives access to included files.
type Includes struct {
	Glob func(pattern string) ([]string, error)
	Read func(name string) ([]byte, error)
}

// Expand returns a copy of the named file in which each include line is replaced by the files that it matches. It assumes
// that the engine started in the file's directory.
func (in Includes) Expand(f *File, name string) (*File, error) { return in.expand(f, name, 0) }

func (in Includes) expand(f *File, name string, depth int) (*File, error) {
	if depth > maxIncludes {
		return nil, fmt.Errorf("%s: includes are nested more than %d deep", name, maxIncludes)
	}
	out := &File{}
	for _, l := range f.lines {
		if l.name != "include" || len(l.args) != 1 {
			out.lines = append(out.lines, l)
			continue
		}
		pattern := l.args[0]
		if !path.IsAbs(pattern) {
			pattern = path.Join(path.Dir(name), pattern)
		}
		found, err := in.Glob(pattern)
		if err != nil {
			return nil, fmt.Errorf("%s: include %q: %w", name, pattern, err)
		}
		for _, file := range found {
			text, err := in.Read(file)
			if err != nil {
				return nil, err
			}
			more, err := Parse(text)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			if more, err = in.expand(more, file, depth+1); err != nil {
				return nil, err
			}
			out.lines = append(out.lines, more.lines...)
		}
	}
	return out, nil
}
