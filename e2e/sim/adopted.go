package sim

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/coordinator/operation/kinds"
	"github.com/redfleet/redfleet/coordinator/rebuild"
	"github.com/redfleet/redfleet/internal/fleet"
)

// whyNotAdopted returns why the adoption is incomplete, or "". The operation must be done, the group
// verified, and each distribution unit set to hand over at its next start.
func (w *World) whyNotAdopted() string {
	if !w.schedule.adopts() {
		return ""
	}
	asked := slices.DeleteFunc(w.requests(), func(op fleet.Operation) bool { return op.Kind != fleet.OperationAdopt })
	if len(asked) == 0 {
		return "the adoption was not requested"
	}
	if op := asked[len(asked)-1]; op.Phase != fleet.OperationDone || op.Refused {
		return kinds.All().DescribeProgress(op)
	}
	now, _ := w.records()
	if a := assess.Group(now, "main"); !assess.Verified(a) {
		return "group main is not verified: " + a.Reason
	}
	for _, n := range w.nodes {
		if unit := w.systemd[n.host].blockingUnit(); unit != "" {
			return unit + " on " + n.name + " does not give way at its next start"
		}
	}
	return ""
}

// blockingUnit returns a distribution unit that would not hand over, or "".
func (s *systemd) blockingUnit() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.packaged {
		if !p.givesWay {
			return p.name
		}
	}
	return ""
}

// checkAdopted checks that an adopted group had no election (one-election), kept its processes
// (fail-static), and has its password in no redfleet file (secrets-stay-secret).
func (c *checker) checkAdopted() {
	w := c.w
	if !w.schedule.adopts() {
		return
	}
	var g fleet.Group
	if read(w, keys.Group("main"), &g) && (g.Adopted == nil || g.Decision.Rule != "adopted" && g.Decision.Rule != rebuild.Rule) {
		w.fail("one-election", "the master of a group that was built manually was chosen by the rule %q", g.Decision.Rule)
	}
	for _, n := range w.nodes {
		for _, p := range w.systemd[n.host].packaged {
			c.checkUntouched(n, p)
		}
		c.checkSecretsBelow(n.stateDir())
		c.checkSecretsBelow(n.dataDir())
	}
}

// checkUntouched checks that an instance still runs and, unless the schedule allows a failover, that a
// server's role (sentinel-owns-master) and file are unchanged. The file reveals even a reverted
// role change.
func (c *checker) checkUntouched(n *node, p *packaged) {
	w := c.w
	if w.isOff(n.host) {
		return
	}
	if !p.runs() {
		w.fail("fail-static", "%s on %s has ended", p.name, n.name)
		return
	}
	failsOver := !w.schedule.oneMaster() || w.schedule.has(MoveMaster) || w.schedule.Overlap.includes(failoverAction)
	if failsOver || !strings.HasPrefix(string(p.instance), "redis-") {
		return
	}
	if _, master := p.process.Peek(); master != (n.host == nodeHost(manualMaster)) {
		w.fail("sentinel-owns-master", "%s on %s has changed its role", p.name, n.name)
	}
	if b, err := os.ReadFile(p.conf); err != nil || string(b) != p.written {
		w.fail("fail-static", "the file of %s on %s was changed", p.name, n.name)
	}
}

func (c *checker) checkSecretsBelow(dir string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if b, err := os.ReadFile(path); err == nil { // skip directories and deleted files
			c.checkNoSecrets(strings.TrimPrefix(path, c.w.dir), b)
		}
		return nil
	})
}
