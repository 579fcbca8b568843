package redisconf

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// Merge updates a file that the engine has rewritten. Directives that redfleet owns come from
// rendered, and the rest stay as on disk (promise sentinel-state-kept, hazard S3). Neither argument
// is modified. Merge also returns the changed directives in rendered's order; if there are none,
// the result equals onDisk byte for byte.
//
//   - owned selects, by canonical name, the directives to overwrite. An owned directive that is no
//     longer rendered is removed.
//   - Other rendered directives only seed the first start and are ignored, except that a missing
//     `sentinel myid` is restored (hazard S4).
//   - `sentinel monitor` keeps the address that Sentinel wrote (promise sentinel-owns-master); only
//     its quorum is owned.
//   - A master that is only in rendered is added with all its lines. A master that is only on disk
//     is kept; use SENTINEL REMOVE to drop it.
//   - If requirepass changes, the `user default` line that CONFIG REWRITE derived from it is
//     removed, since it would override the new password. A custom ACL line is kept (hazard C4).
//   - A default that Sentinel omits, or a value that CONFIG REWRITE reformats (64mb, 67108864), is
//     not a change.
//   - If onDisk is nil or empty, the result is rendered.
func Merge(onDisk, rendered *File, owned func(directive string) bool) (*File, []string) {
	if onDisk == nil || onDisk.Empty() {
		return rendered.clone(), rendered.Names()
	}
	m := merger{out: onDisk.clone(), disk: onDisk, rendered: rendered, owned: owned}
	for _, k := range rendered.keys() {
		m.copyDirective(k)
	}
	for _, k := range onDisk.keys() {
		m.dropDirective(k)
	}
	m.dropMirror()
	return m.out, m.changed
}

// key groups lines by directive and, for Sentinel, by master.
type key struct{ name, master string }

func (l line) key() key {
	if sub, ok := cutSentinel(l.name); ok && perMaster(sub) && len(l.args) > 0 {
		return key{l.name, l.args[0]}
	}
	return key{name: l.name}
}

type merger struct {
	out, disk, rendered *File
	owned               func(string) bool
	changed             []string
}

// copyDirective copies a directive from rendered if redfleet may write it.
func (m *merger) copyDirective(k key) {
	onDisk, want := m.disk.linesOf(k), m.rendered.linesOf(k)
	newMaster := k.master != "" && !m.disk.monitors(k.master)
	switch {
	case newMaster:
	case k.name == "sentinel myid":
		if len(onDisk) > 0 {
			return
		}
	case !m.owned(k.name):
		return
	case k.name == "sentinel monitor":
		want = keepAddress(onDisk, want)
	}
	if sameLines(k.name, onDisk, want) {
		return
	}
	m.out.replace(func(l line) bool { return l.key() == k }, want)
	m.noteChange(k.name)
}

// dropDirective removes an owned directive that is no longer rendered.
func (m *merger) dropDirective(k key) {
	foreign := k.master != "" && !m.rendered.monitors(k.master)
	if foreign || !m.owned(k.name) || len(m.rendered.linesOf(k)) > 0 || k.name == "sentinel myid" {
		return
	}
	m.out.replace(func(l line) bool { return l.key() == k }, nil)
	m.noteChange(k.name)
}

// dropMirror removes the ACL copy of a changed requirepass.
func (m *merger) dropMirror() {
	old := m.disk.linesOf(key{name: "requirepass"})
	if !slices.Contains(m.changed, "requirepass") || len(old) != 1 || len(old[0].args) != 1 {
		return
	}
	mirror := fmt.Sprintf("#%x", sha256.Sum256([]byte(old[0].args[0])))
	for _, l := range m.disk.linesOf(key{name: "user"}) {
		if len(l.args) < 2 || l.args[0] != "default" || !slices.Contains(l.args, mirror) || countPasswords(l.args) != 1 {
			continue
		}
		m.out.replace(func(other line) bool { return other.equal(l) }, nil)
		m.noteChange("user")
	}
}

// countPasswords counts a user line's plaintext and hashed passwords.
func countPasswords(rules []string) int {
	n := 0
	for _, rule := range rules {
		if rule != "" && (rule[0] == '#' || rule[0] == '>') {
			n++
		}
	}
	return n
}

func (m *merger) noteChange(name string) {
	if !slices.Contains(m.changed, name) {
		m.changed = append(m.changed, name)
	}
}

// keepAddress returns the rendered monitor line with the address from disk.
func keepAddress(onDisk, want []line) []line {
	if len(onDisk) == 0 || len(want) == 0 || len(onDisk[0].args) < 4 || len(want[0].args) < 4 {
		return want
	}
	args := slices.Clone(onDisk[0].args[:4])
	args[3] = want[0].args[3]
	return []line{newLine(want[0].name, args)}
}

// monitors reports whether the file monitors master.
func (f *File) monitors(master string) bool {
	return len(f.linesOf(key{"sentinel monitor", master})) > 0
}

func (f *File) linesOf(k key) []line {
	var found []line
	for _, l := range f.lines {
		if l.name != "" && l.key() == k {
			found = append(found, l)
		}
	}
	return found
}

// keys returns the distinct keys in order.
func (f *File) keys() []key {
	var keys []key
	for _, l := range f.lines {
		if k := l.key(); l.name != "" && !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return keys
}

func (f *File) clone() *File { return &File{lines: slices.Clone(f.lines)} }

// KeepOthers reverts the side effects of a CONFIG REWRITE, so that a temporary CONFIG SET is not
// persisted. It takes the wanted directives from after and the rest from before, modifies neither,
// and also returns the reverted names.
func KeepOthers(before, after *File, wanted func(directive string) bool) (*File, []string) {
	out := after.clone()
	var kept []string
	for _, k := range slices.Concat(after.keys(), before.keys()) {
		if wanted(k.name) || slices.Contains(kept, k.name) {
			continue
		}
		was, is := before.linesOf(k), after.linesOf(k)
		if sameLines(k.name, was, is) || sameWords(was, is) {
			continue
		}
		out.replace(func(l line) bool { return l.key() == k }, was)
		kept = append(kept, k.name)
	}
	return out, kept
}

// sameWords compares arguments regardless of how they are split into lines.
func sameWords(a, b []line) bool {
	x, y := flattenLines(a), flattenLines(b)
	return len(a) > 0 && len(b) > 0 && slices.EqualFunc(x, y, func(p, q string) bool { return p == q || normalizeValue(p) == normalizeValue(q) })
}

// LessMemory reports whether maxmemory will is lower than was. 0 or empty means unlimited.
func LessMemory(was, will string) bool {
	before, _ := Size(was)
	after, _ := Size(will)
	return after > 0 && (before == 0 || after < before)
}
