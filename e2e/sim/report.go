package sim

import "os"

// ReportPrefix precedes the JSON-encoded SeedReport that a worker prints for each seed.
const ReportPrefix = "sim-seed "

// SeedReport is the result of one seed.
type SeedReport struct {
	Seed       uint64
	Steps      int
	Violations []string `json:",omitempty"`
	// Schedule is the minimized schedule, if a promise was violated.
	Schedule string `json:",omitempty"`
	Coverage *Coverage
	Cell     *Cell `json:",omitempty"`
	// Unlike describes how a second run of the seed, if any, differed from the first.
	Unlike string `json:",omitempty"`
}

// TempRoot returns an in-memory directory if available, or "" for the system default.
func TempRoot() string {
	if dir := os.Getenv("REDFLEET_TMPFS"); dir != "" { // .ci/test/suite removes it, even after an interruption
		return dir
	}
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}

// Failed reports whether the seed violated a guarantee, could not be repeated, or is a failed cell.
func (r SeedReport) Failed() bool { return len(r.Violations) > 0 || r.Unlike != "" || r.Cell.Failed() }
