package failures

import "cmp"

// Counts are the counters of a process, from one reply to INFO.
type Counts struct {
	// Failed counts the commands from a master or an AOF that failed, and Commands all commands.
	Failed, Commands int64
	// Excusable is the result of the function of that name.
	Excusable int64
	// Linked is set for a replica that has been connected to a master.
	Linked bool
}

// Skipped returns the number of skipped writes, given the baseline from the Watch of the process.
func (c Counts) Skipped(baseline int64) int64 {
	return max(0, min(c.Failed, c.Failed-c.Excusable-baseline))
}

// Watch follows the failures of one process.
type Watch struct {
	// Baseline is what Failed exceeds Excusable by, apart from skipped writes. Loading an AOF raises it, and errors to
	// clients lower it. Harmless failures leave it unchanged, so it stays valid however many follow.
	Baseline int64
	// Skipped counts the writes from a master that the process lacks.
	Skipped int64
	// Cause and LoadCause describe the first logged failure that was not harmless, from a master and from the AOF.
	Cause, LoadCause string

	commands int64
	linked   bool
}

// Resume continues from the baseline that an earlier Watch had for the same process.
func (w *Watch) Resume(baseline int64) { w.Baseline, w.linked = baseline, true }

// Update takes new counters, and the failures that the process has logged since the previous ones.
func (w *Watch) Update(c Counts, logged []Failure) {
	if c.Commands < w.commands { // CONFIG RESETSTAT
		w.Baseline, w.Skipped = 0, 0
	}
	loaded := false
	for _, f := range logged {
		switch loaded = loaded || f.InAOF; {
		case f.Harmless:
		case f.InAOF:
			w.LoadCause = cmp.Or(w.LoadCause, f.String())
		case w.Skipped == 0 || w.Cause == "":
			w.Skipped, w.Cause = max(w.Skipped, 1), f.String()
		}
	}
	// A full sync replaces what the AOF had. If the load and the first link fall between two updates, the counters cannot
	// tell their failures apart, but a log that reaches back to the load has all that followed it.
	if c.Linked && (w.linked || !loaded) {
		w.Skipped = max(w.Skipped, c.Skipped(w.Baseline))
	}
	w.Baseline, w.commands, w.linked = c.Failed-c.Excusable-w.Skipped, c.Commands, w.linked || c.Linked
}
