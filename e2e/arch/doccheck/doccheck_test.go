package doccheck_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/redfleet/redfleet/internal/sys/errtest"
)

var (
	testName = regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w*`)
	testFunc = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w+)\(`)
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)

	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading     = regexp.MustCompile(`(?m)^#{1,6} +(.+?) *$`)
	htmlAnchor  = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	punctuation = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// TestDocsAreTrue checks the manual for unknown test names and dead links.
func TestDocsAreTrue(t *testing.T) {
	root := os.DirFS("../../..")
	for _, f := range slices.Concat(unknownTests(t, root), deadLinks(t, root)) {
		t.Error(f)
	}
}

// TestNoHazardIsLeftOut checks that docs/internals/hazards.md has one row per hazard.
func TestNoHazardIsLeftOut(t *testing.T) {
	b, err := os.ReadFile("../../../docs/internals/hazards.md")
	errtest.Must(t, err)
	for letter, most := range map[string]int{"S": 27, "D": 21, "C": 5, "R": 15, "E": 20, "M": 6, "K": 10} {
		for i := range most {
			if row := fmt.Sprintf("\n| %s%d | ", letter, i+1); strings.Count(string(b), row) != 1 {
				t.Errorf("docs/internals/hazards.md has %d rows for %s%d, want 1", strings.Count(string(b), row), letter, i+1)
			}
		}
	}
}

// TestWhatIsPlantedIsFound checks that the searches find planted errors.
func TestWhatIsPlantedIsFound(t *testing.T) {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	root := fstest.MapFS{
		"README.md":    file("`TestGood` and `TestGone`, [a](docs/a.md), [b](docs/b.md#part), [c](https://example.com)"),
		"docs/a.md":    file("[back](../README.md) [here](#here) [lost](lost.md)"),
		"docs/d/e.md":  file("# Top\n[ok](#top) [ok](../../CHANGELOG.md#020) [bad](../a.md#top)\n```\nf[0](x)\n```\n"),
		"CHANGELOG.md": file("## 0.2.0\n[ok](docs/d/e.md#top) [old](docs/e.md)"),
		"x/x_test.go":  file("package x\n\nfunc TestGood(t *testing.T) {}\n"),
	}
	want := []string{
		"README.md names TestGone, and there is no such test",
		"CHANGELOG.md links to docs/e.md, which is not there",
		"README.md links to docs/b.md, which is not there",
		"docs/a.md links to docs/a.md#here, and there is no such heading",
		"docs/a.md links to docs/lost.md, which is not there",
		"docs/d/e.md links to docs/a.md#top, and there is no such heading",
	}
	if got := slices.Concat(unknownTests(t, root), deadLinks(t, root)); !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}

	text := "# One, two\n## `a_b --c`\n```sh\n# comment\n```\n## [One](x.md) two\n<a id=\"Own\"></a>\n"
	want = []string{"one-two", "a_b---c", "one-two-1", "Own"}
	if got := anchors(text); !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

// pages returns the text of README.md, CHANGELOG.md and every Markdown file below docs, by path.
func pages(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	names := []string{"README.md", "CHANGELOG.md"}
	err := fs.WalkDir(root, "docs", func(name string, _ fs.DirEntry, err error) error {
		if path.Ext(name) == ".md" {
			names = append(names, name)
		}
		return err
	})
	errtest.Must(t, err)
	out := map[string]string{}
	for _, name := range names {
		b, err := fs.ReadFile(root, name)
		errtest.Must(t, err)
		out[name] = string(b)
	}
	return out
}

func unknownTests(t *testing.T, root fs.FS) (found []string) {
	t.Helper()
	known := map[string]bool{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && (name == ".git" || name == ".lab") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, "_test.go") {
			return nil
		}
		b, err := fs.ReadFile(root, name)
		for _, m := range testFunc.FindAllStringSubmatch(string(b), -1) {
			known[m[1]] = true
		}
		return err
	})
	errtest.Must(t, err)
	for page, text := range pages(t, root) {
		for _, name := range testName.FindAllString(text, -1) {
			if line := page + " names " + name + ", and there is no such test"; !known[name] && !slices.Contains(found, line) {
				found = append(found, line)
			}
		}
	}
	slices.Sort(found)
	return found
}

// deadLinks reports relative links to missing files, and to missing anchors in the manual.
func deadLinks(t *testing.T, root fs.FS) (found []string) {
	t.Helper()
	texts := pages(t, root)
	known := map[string][]string{}
	for page, text := range texts {
		known[page] = anchors(text)
	}
	for page, text := range texts {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			file, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(file, "://") {
				continue
			}
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			if _, err := fs.Stat(root, target); err != nil {
				found = append(found, page+" links to "+target+", which is not there")
			} else if ids, isPage := known[target]; isPage && anchor != "" && !slices.Contains(ids, anchor) {
				found = append(found, page+" links to "+target+"#"+anchor+", and there is no such heading")
			}
		}
	}
	slices.Sort(found)
	return found
}

// anchors returns the anchors that GitHub generates for a page's headings, followed by its HTML anchors.
func anchors(text string) (ids []string) {
	text = codeBlock.ReplaceAllString(text, "")
	seen := map[string]int{}
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		title := strings.ToLower(link.ReplaceAllString(m[1], ""))
		id := strings.ReplaceAll(punctuation.ReplaceAllString(title, ""), " ", "-")
		if n := seen[id]; n > 0 {
			ids = append(ids, fmt.Sprintf("%s-%d", id, n))
		} else {
			ids = append(ids, id)
		}
		seen[id]++
	}
	for _, m := range htmlAnchor.FindAllStringSubmatch(text, -1) {
		ids = append(ids, m[1])
	}
	return ids
}
