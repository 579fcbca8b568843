package main

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/fleet"
)

// A goal is unknown if it refers to plain Redis, which was not measured.
const goalMet, goalMissed, goalUnknown, noGoal = "met", "missed", "unknown", "none"

// evaluation compares a result with the goal of its event.
type evaluation struct {
	ratio float64
	// figures are the fields from which the ratio and the goal follow, each after a space.
	figures, goal string
}

func metIf(ok bool) string {
	if ok {
		return goalMet
	}
	return goalMissed
}

// timeRatio returns NaN if base was not measured.
func timeRatio(d, base time.Duration) float64 {
	if base == 0 {
		return math.NaN()
	}
	return d.Seconds() / base.Seconds()
}

// evaluateRestart compares the slowest server with the median of plain Redis.
func evaluateRestart(r, plain sizeResult) evaluation {
	var slowest time.Duration
	var each []string
	for _, took := range r.restarts {
		slowest, each = max(slowest, took), append(each, fmt.Sprintf("%.1f", took.Seconds()))
	}
	v := evaluation{timeRatio(slowest, median(plain.restarts)), " aof_complete_s=" + strings.Join(each, ","), goalUnknown}
	if r.fullSyncs > 0 || r.outage > 500*time.Millisecond {
		v.goal = goalMissed
	} else if !math.IsNaN(v.ratio) {
		v.goal = metIf(v.ratio <= 0.5)
	}
	return v
}

func evaluateStall(r, _ sizeResult) evaluation { return stallWithin(r, 1.2) }

func evaluateSlowWrite(r, plain sizeResult) evaluation {
	if r.level == fleet.Synchronous { // the replicas repeat it before it is confirmed
		return stallWithin(r, 2.2)
	}
	return evaluateStall(r, plain)
}

func stallWithin(r sizeResult, limit float64) evaluation {
	ratio := timeRatio(r.outage, r.stall)
	return evaluation{ratio, fmt.Sprintf(" stall_s=%.2f", r.stall.Seconds()), metIf(r.failovers == 0 && ratio <= limit)}
}

func evaluateCrash(r, plain sizeResult) evaluation {
	return evaluation{ratio: timeRatio(r.outage, plain.outage), goal: metIf(r.outage <= crashGoal)}
}

func evaluateHang(r, plain sizeResult) evaluation {
	v := evaluation{ratio: timeRatio(r.outage, plain.outage), goal: noGoal}
	if r.level == fleet.Synchronous {
		v.goal = metIf(r.outage <= 8*time.Second)
	}
	return v
}

func evaluateColdStart(r, _ sizeResult) evaluation {
	ratio := timeRatio(r.outage, r.load)
	figures := fmt.Sprintf(" load_s=%.2f sync_forks=%d", r.load.Seconds(), r.syncForks)
	return evaluation{ratio, figures, metIf(r.syncForks <= 1 && (r.level != fleet.Synchronous || ratio <= 2.5))}
}
