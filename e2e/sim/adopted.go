package sim

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/internal/fleet"
)

// unadopted names what is missing of an adoption: its last request is done, the group is verified, and each
// unit gives way at its next start.
func (w *World) unadopted() string {
	if !w.schedule.adopts() {
		return ""
	}
	asked := slices.DeleteFunc(w.requests(), func(r fleet.Request) bool { return r.Kind != fleet.RequestAdopt })
	if len(asked) == 0 {
		return "nobody has asked for the adoption"
	}
	if r := asked[len(asked)-1]; r.Phase != fleet.RequestDone || r.Refused {
		return kinds.All().InWords(r)
	}
	now, _ := w.records()
	// Changed settings come with the next start, and verify says so until then.
	if a := assess.Group(now, "main"); !assess.Verified(a) && !w.schedule.has(ChangeSettings) {
		return "group main is not verified: " + a.Reason
	}
	for _, n := range w.nodes {
		if unit := w.systemd[n.host].inTheWay(); unit != "" {
			return unit + " on " + n.name + " does not give way at its next start"
		}
	}
	return ""
}

// inTheWay is a unit of the distribution that would start as it ever did.
func (s *systemd) inTheWay() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range s.packaged {
		if !u.givesWay {
			return u.name
		}
	}
	return ""
}

// asItRan: of a group that was built by hand nobody was elected (one-election), its processes are those of
// the beginning (fail-static), and its password is in no file of redfleet's (secrets-stay-secret).
func (j *judge) asItRan() {
	w := j.w
	if !w.schedule.adopts() {
		return
	}
	var g fleet.Group
	if read(w, keys.Group("main"), &g) && (g.Adopted == nil || g.Decision.Rule != "adopted") {
		w.fail("one-election", "the master of a group that was built by hand was chosen by the rule %q", g.Decision.Rule)
	}
	for _, n := range w.nodes {
		for _, u := range w.systemd[n.host].packaged {
			j.untouched(n, u)
		}
		j.secretsBelow(n.stateDir())
		j.secretsBelow(n.dataDir())
	}
}

// untouched: where nothing else explains it, a server has its role (sentinel-owns-master) and its file,
// too. A change of role would be in that file, even one that was taken back.
func (j *judge) untouched(n *node, u *packaged) {
	w := j.w
	if !u.runs() {
		w.fail("fail-static", "%s on %s has ended", u.name, n.name)
		return
	}
	failsOver := !w.schedule.oneMaster() || w.schedule.has(MoveMaster)
	if failsOver || !strings.HasPrefix(string(u.instance), "redis-") {
		return
	}
	if _, master := u.process.Peek(); master != (n.host == nodeHost(handMaster)) {
		w.fail("sentinel-owns-master", "%s on %s has changed its role", u.name, n.name)
	}
	if b, err := os.ReadFile(u.conf); err != nil || string(b) != u.written {
		w.fail("fail-static", "the file of %s on %s was changed", u.name, n.name)
	}
}

func (j *judge) secretsBelow(dir string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if b, err := os.ReadFile(path); err == nil { // else it is a folder, or gone by now
			j.secrets(strings.TrimPrefix(path, j.w.dir), b)
		}
		return nil
	})
}
