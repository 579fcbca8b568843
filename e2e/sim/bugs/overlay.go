package bugs

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Variable is the environment variable with the name of the active bug. Without it, a build with the overlay has none.
const Variable = "REDFLEET_PLANTED_BUG"

// Overlay writes a go build overlay with all the bugs to dir, and returns its path. A build takes longer than most searches,
// so one serves them all: each edited function begins with a branch that runs the edited body if its bug is active.
func Overlay(root, dir string, bugs []Bug) (string, error) {
	sources := map[string]*source{}
	for _, b := range bugs {
		edits := map[string][]Edit{}
		for _, e := range b.Edits {
			path := filepath.Join(root, e.File)
			edits[path] = append(edits[path], e)
		}
		for path := range edits {
			var err error
			if sources[path] == nil {
				sources[path], err = readSource(path)
			}
			if err == nil {
				err = sources[path].plant(b.Name, edits[path])
			}
			if err != nil {
				return "", fmt.Errorf("bug %q: %s: %w", b.Name, edits[path][0].File, err)
			}
		}
	}
	texts := map[string]string{}
	for path, s := range sources {
		texts[path] = s.withBranches()
		texts[filepath.Join(filepath.Dir(path), "planted_bug.go")] = fmt.Sprintf(
			"package %s\n\nimport \"os\"\n\nvar plantedBug = os.Getenv(%q)\n", s.file.Name.Name, Variable)
	}
	return writeOverlay(dir, texts)
}

// source is a Go file, and the branches to insert into it, by offset.
type source struct {
	text     string
	file     *ast.File
	branches map[int]string
}

func readSource(path string) (*source, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseSource(string(text))
}

func parseSource(text string) (*source, error) {
	file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
	return &source{text: text, file: file, branches: map[int]string{}}, err
}

func (s *source) between(from, to token.Pos) string {
	return s.text[from-s.file.FileStart : to-s.file.FileStart]
}

// plant adds a branch to each function that the edits change.
func (s *source) plant(bug string, edits []Edit) error {
	text := s.text
	for _, e := range edits {
		if n := strings.Count(text, e.Old); n != 1 {
			return fmt.Errorf("the text %q occurs %d times, want once: rewrite the edit for the code as it is", e.Old, n)
		}
		text = strings.Replace(text, e.Old, e.New, 1)
	}
	edited, err := parseSource(text)
	if err != nil {
		return err
	}
	if len(edited.file.Decls) != len(s.file.Decls) {
		return fmt.Errorf("the edits change the number of declarations from %d to %d", len(s.file.Decls), len(edited.file.Decls))
	}
	for i, decl := range s.file.Decls {
		old, changed := s.between(decl.Pos(), decl.End()), edited.between(edited.file.Decls[i].Pos(), edited.file.Decls[i].End())
		if old == changed {
			continue
		}
		f, ok := decl.(*ast.FuncDecl)
		if !ok || !strings.HasPrefix(changed, s.between(f.Pos(), f.Body.Pos())) {
			return fmt.Errorf("an edit is outside the body of a function, in %.40q", old)
		}
		results, body := s.between(f.Type.Params.End(), f.Body.Pos()), changed[f.Body.Pos()-f.Pos():]
		call := "return func()" + results + body + "()"
		if f.Type.Results == nil {
			call = "func()" + body + "()\nreturn"
		}
		s.branches[int(f.Body.Pos()-s.file.FileStart)+1] += fmt.Sprintf("\nif plantedBug == %q {\n%s\n}\n", bug, call)
	}
	return nil
}

func (s *source) withBranches() string {
	text := s.text
	for _, at := range slices.Backward(slices.Sorted(maps.Keys(s.branches))) {
		text = text[:at] + s.branches[at] + text[at:]
	}
	return text
}

func writeOverlay(dir string, texts map[string]string) (string, error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for path, text := range texts {
		to := filepath.Join(dir, fmt.Sprintf("%d.go", len(overlay.Replace)))
		if err := os.WriteFile(to, []byte(text), 0o600); err != nil {
			return "", err
		}
		overlay.Replace[path] = to
	}
	raw, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	at := filepath.Join(dir, "overlay.json")
	return at, os.WriteFile(at, raw, 0o600)
}
