// Package restartlog reads from a replica's log how far its planned restart has come. Tests use it to time a power cut,
// and to count the cuts that hit the intended phase.
package restartlog

import (
	"fmt"
	"strings"
)

// Phase is a part of a planned restart.
type Phase string

// The phases, in their order.
const (
	// Running is the phase before the stop, and Stopped the one between the final save and the load.
	Running Phase = "running"
	Stopped Phase = "stopped"
	// Saving, Loading and Rewriting refer to the final snapshot and to the first AOF after it.
	Saving    Phase = "saving"
	Loading   Phase = "loading"
	Rewriting Phase = "rewriting"
	// Resumed means that this AOF is complete and that replication has continued.
	Resumed Phase = "resumed"
	// Fallback means that the server loads its AOF or needs a full sync.
	Fallback Phase = "fallback"
)

// Targets returns the phases in which tests cut the power.
func Targets() []Phase { return []Phase{Saving, Loading, Rewriting, Resumed} }

// Current returns the phase at the end of a log that contains at most one stop and one start.
func Current(log string) Phase {
	before, after, started := strings.Cut(log, "Server initialized")
	_, save, stopping := strings.Cut(before, "Saving the final RDB snapshot")
	has := func(text string) bool { return strings.Contains(after, text) }
	switch {
	case !started && !stopping:
		return Running
	case !started && !strings.Contains(save, "DB saved on disk"):
		return Saving
	case has("on AOF loading"), has("DB loaded from append only file"), has("Full resync from"), has("<Dual Channel>"):
		return Fallback
	case has("Background AOF rewrite finished successfully") && has("Successful partial resynchronization"):
		return Resumed
	case has("Background append only file rewriting started"):
		return Rewriting
	case has("Loading RDB produced by"):
		return Loading
	}
	return Stopped
}

// Reached reports whether there is no point in waiting longer for the target.
func (p Phase) Reached(target Phase) bool {
	order := map[Phase]int{Saving: 1, Stopped: 2, Loading: 3, Rewriting: 4, Resumed: 5, Fallback: 6}
	return order[p] >= order[target]
}

// Cut is a power cut that was aimed at one phase.
type Cut struct{ Target, Hit Phase }

// Cuts are those of one run.
type Cuts []Cut

// String shows the hits and the attempts for each phase.
func (cuts Cuts) String() string {
	hits, attempts := map[Phase]int{}, map[Phase]int{}
	for _, c := range cuts {
		if attempts[c.Target]++; c.Hit == c.Target {
			hits[c.Target]++
		}
	}
	text := "restart_cuts"
	for _, p := range Targets() {
		text += fmt.Sprintf(" %s=%d/%d", p, hits[p], attempts[p])
	}
	return text
}

// Check returns an error if several cuts were aimed at a start from the snapshot, and every server fell back instead.
func (cuts Cuts) Check() error {
	fallbacks := 0
	for _, c := range cuts {
		switch c.Hit {
		case Loading, Rewriting, Resumed:
			return nil
		case Fallback:
			fallbacks++
		}
	}
	if fallbacks < 3 {
		return nil
	}
	return fmt.Errorf("none of %d replicas continued from its final snapshot, so that path was not tested", fallbacks)
}
