//go:build long

package apps

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const accepted = "ok"

// submission is one call of a producer. Its reply is empty until the call returns.
type submission struct {
	began, ended time.Time
	reply        string
}

// ledger records the submissions of one producer. A submission's number is its index.
type ledger struct {
	mu          sync.Mutex
	submissions []submission
}

func (l *ledger) begin() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.submissions = append(l.submissions, submission{began: time.Now()})
	return len(l.submissions) - 1
}

func (l *ledger) finish(reply string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := &l.submissions[len(l.submissions)-1]
	last.ended, last.reply = time.Now(), reply
}

// snapshot is the history of a deployment up to one moment.
type snapshot struct {
	submissions []submission
	// runs counts how often the worker started each job.
	runs    map[string]int
	lastJob string
	exits   int
}

func (d *deployment) snapshot() snapshot {
	s := snapshot{runs: map[string]int{}, exits: int(d.exits.Load())}
	jobs, _ := os.ReadFile(d.path("jobs")) // it is missing until the first job runs
	for job := range strings.FieldsSeq(string(jobs)) {
		s.runs[job]++
		s.lastJob = job
	}
	d.ledger.mu.Lock()
	defer d.ledger.mu.Unlock()
	s.submissions = slices.Clone(d.ledger.submissions)
	return s
}

// crash records what was known when a master was killed.
type crash struct {
	// replicated is a time up to which the replicas confirmed all writes; stopped is when the master stopped running.
	replicated, stopped time.Time
}

// result is what one event cost one deployment.
type result struct {
	// submitted counts the jobs that the library accepted, and lost those of them that never ran.
	submitted, lost int
	// unreplicated and inFlight count the lost jobs that a crash explains.
	unreplicated, inFlight int
	// doubled counts repeated runs, and unacknowledged those of them that a crash explains.
	doubled, unacknowledged int
	exits                   int
	// errors are the replies to submissions that failed.
	errors []string
}

// tally compares two snapshots. The crash is zero for a planned event.
func (d *deployment) tally(before, after snapshot, c crash) result {
	r := result{exits: after.exits - before.exits}
	for job, runs := range after.runs {
		repeats := runs - max(1, before.runs[job])
		r.doubled += repeats
		if slices.Contains(d.interrupted, job) {
			r.unacknowledged += min(repeats, 1)
		}
	}
	// A subscriber is back as soon as it receives a message that was sent after the crash.
	resubscribed := c.stopped.IsZero()
	for n := len(before.submissions); n < len(after.submissions); n++ {
		s := after.submissions[n]
		if s.reply != accepted {
			r.errors = append(r.errors, s.reply)
			continue
		}
		r.submitted += d.jobs
		missing, beforeCrash := len(d.missing(after, n)), s.began.Before(c.stopped)
		r.lost += missing
		switch {
		case missing == 0:
			resubscribed = resubscribed || !beforeCrash
		case d.broadcast && !resubscribed && s.ended.After(c.replicated):
			r.inFlight += missing
		case beforeCrash && s.ended.After(c.replicated):
			r.unreplicated += missing
		case beforeCrash:
			r.inFlight = min(r.inFlight+missing, max(r.inFlight, d.prefetch))
		}
	}
	return r
}

// missing returns the jobs of submission n that have not run.
func (a application) missing(s snapshot, n int) (jobs []string) {
	for i := range a.jobs {
		if job := fmt.Sprintf("%d.%d", n, i); s.runs[job] == 0 {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// unacknowledgedJobs returns the jobs that a library may repeat if the master crashes now: the one that the worker
// started last, those that it may have prefetched, and those of a submission that has no reply yet.
func (d *deployment) unacknowledgedJobs(s snapshot) []string {
	jobs := []string{s.lastJob}
	for n := len(d.baseline.submissions); n < len(s.submissions); n++ {
		if len(jobs) <= d.prefetch || s.submissions[n].reply == "" {
			jobs = append(jobs, d.missing(s, n)...)
		}
	}
	return jobs
}

// backlog counts the latest submissions that have not run yet.
func (d *deployment) backlog() (count int) {
	s := d.snapshot()
	for n := len(s.submissions) - 1; n >= 0 && d.missing(s, n) != nil; n-- {
		count++
	}
	return count
}

// servedSince reports whether a submission that began after a given time has run completely.
func (d *deployment) servedSince(since time.Time) bool {
	s := d.snapshot()
	for n, submitted := range slices.Backward(s.submissions) {
		if submitted.began.After(since) && d.missing(s, n) == nil {
			return true
		}
	}
	return false
}
