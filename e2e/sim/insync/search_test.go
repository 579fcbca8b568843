package insync

import (
	"fmt"
	"hash/maphash"
	"testing"
)

// trace is a sequence of steps, linked from the last to the first.
type trace struct {
	previous *trace
	server   int
	what     string
}

func (t *trace) String() string {
	if t == nil {
		return ""
	}
	return fmt.Sprintf("%s  n%d %s\n", t.previous, t.server+1, t.what)
}

// search explores all states breadth first. It returns the first finding of check with the steps that lead to it, or "".
// States are remembered by a 64-bit hash that ignores the order of the servers.
func search(size int, b bounds, removed safeguard, check func(*state) string) (finding string, states int) {
	type entry struct {
		state
		*trace
	}
	var queue []entry
	for inSync := size/2 + 1; inSync <= size; inSync++ {
		queue = append(queue, entry{newState(size, inSync, b), &trace{what: fmt.Sprintf("is master of the set n1 to n%d", inSync)}})
	}
	seed, visited := maphash.MakeSeed(), map[uint64]struct{}{}
	generator := steps{removed: removed, visit: func(next *state, server int, what string) {
		hash := maphash.Comparable(seed, next.shared)
		for _, one := range next.servers() {
			hash += maphash.Comparable(seed, one)
		}
		if _, known := visited[hash]; known {
			return
		}
		visited[hash] = struct{}{}
		path := &trace{queue[0].trace, server, what}
		queue = append(queue, entry{*next, path})
		if found := check(next); found != "" && finding == "" {
			finding = found + ":\n" + path.String()
		}
	}}
	for ; len(queue) > 0 && finding == ""; queue = queue[1:] {
		generator.state = queue[0].state
		generator.all()
	}
	return finding, len(visited)
}

// findViolation searches with one faulty disk, with a restored store, and with a lost disk that held a part of the store.
func findViolation(t *testing.T, size int, b bounds, removed safeguard) string {
	withDisk, withStore, withWipe := b, b, b
	withDisk.diskFaults, withStore.restores, withWipe.wipes = 1, 1, 1
	for _, b := range []bounds{withDisk, withStore, withWipe} {
		finding, states := search(size, b, removed, (*state).violation)
		t.Logf("%d states with %d servers and %+v", states, size, b)
		if finding != "" {
			return finding
		}
	}
	return ""
}

func TestPromiseHolds(t *testing.T) {
	if finding := findViolation(t, 3, bounds{versions: 2, restarts: 1}, ""); finding != "" {
		t.Error(finding)
	}
}

// TestEachSafeguardIsNeeded prints the shortest counterexamples with -v.
func TestEachSafeguardIsNeeded(t *testing.T) {
	for _, g := range safeguards() {
		t.Run(string(g), func(t *testing.T) {
			var finding string
			switch g {
			case storedByMost, onePerNumber:
				finding, _ = search(3, bounds{versions: 2, restores: 1}, g, (*state).violation)
			case askKeepers, keepersAgree:
				finding, _ = search(3, bounds{versions: 2, wipes: 1}, g, (*state).violation)
			case appliedParent: // two versions with one number, and a successor
				finding, _ = search(3, bounds{versions: 3, restores: 1}, g, (*state).violation)
			case detachFirst: // with five servers, a majority need not include a second member of the set
				finding = findViolation(t, 5, bounds{versions: 1}, g)
			default:
				finding = findViolation(t, 3, bounds{versions: 2, restarts: 1}, g)
			}
			if finding == "" {
				t.Fatal("the promise holds without it")
			}
			t.Log(finding)
		})
	}
}

// TestLimitOfThePromise checks that a rolled-back disk together with a restored store is outside the promise.
func TestLimitOfThePromise(t *testing.T) {
	finding, _ := search(3, bounds{versions: 2, diskFaults: 1, restores: 1}, "", (*state).violation)
	if finding == "" {
		t.Fatal("the promise holds; correct the package comment")
	}
	t.Log(finding)
}

// TestOnlyAFaultyDiskLeavesAMajorityBehind checks that no sequence of crashes, such as power failures during elections,
// makes the copies look outdated. Neither does a restored store.
func TestOnlyAFaultyDiskLeavesAMajorityBehind(t *testing.T) {
	for name, tc := range map[string]struct {
		bounds
		removed safeguard
		behind  bool
	}{
		"restarts":                      {bounds: bounds{versions: 2, restarts: 2}},
		"a restored store":              {bounds: bounds{versions: 2, restores: 1}},
		"disks that went back":          {bounds: bounds{versions: 2, diskFaults: 2}, behind: true},
		"versions that follow too soon": {bounds: bounds{versions: 2}, removed: appliedParent, behind: true},
	} {
		tc.ages = true
		finding, states := search(3, tc.bounds, tc.removed, (*state).majorityBehind)
		if t.Logf("%s: %d states; %s", name, states, finding); (finding != "") != tc.behind {
			t.Errorf("%s: want a majority behind: %t", name, tc.behind)
		}
	}
}

// TestGroupCanRecover checks that the model is not safe merely because it stops. A server from outside the first set
// must be able to join it, take over and answer a client.
func TestGroupCanRecover(t *testing.T) {
	finding, _ := search(3, bounds{versions: 3}, "", func(s *state) string {
		serves := func(one server) bool { return one.leads != 0 && one.leads == s.seenIn && !one.inSet.has(1) }
		if s.count(serves) > 0 && s.count(func(one server) bool { return one.leads == 1 && one.stored == 1 }) > 0 {
			return "the group serves without its first master"
		}
		return ""
	})
	if finding == "" {
		t.Fatal("the group never serves without its first master")
	}
	t.Log(finding)
}
