package sim

import (
	"fmt"
	"math"
	"strings"
)

const (
	// manyWrites is what a client writes in about five seconds.
	manyWrites = 10
	// falseAlarm bounds the probability that one count exceeds its ceiling although its rate has not changed.
	falseAlarm = 1e-4
)

// LossRates counts the seeds that lose writes in each allowed class. It counts seeds because they are independent of each
// other, which the lost writes of one seed are not.
type LossRates struct {
	seeds   int
	classes map[loss]seedCounts
}

// seedCounts has the number of seeds that lose any write, and of those that lose at least manyWrites.
type seedCounts struct{ some, many int }

// RecordedLossRates returns the rates of a topology's seeds in the form that the summary of "make sim" prints. More seeds
// give tighter ceilings. Record higher rates only for a change to the schedules or to the guarantees.
func RecordedLossRates(topology string) LossRates {
	return map[string]LossRates{
		"sentinel": {1000, map[loss]seedCounts{
			inMinority: {13, 1}, inRace: {2, 1}, destroyed: {173, 30}, onReplacedMaster: {10, 0}, withClone: {1, 0},
		}},
		"cluster": {300, map[loss]seedCounts{inMinority: {3, 3}, destroyed: {89, 49}}},
		"proxies": {300, map[loss]seedCounts{inMinority: {5, 0}, onReplacedMaster: {35, 0}}},
		"store":   {300, map[loss]seedCounts{inMinority: {1, 0}, destroyed: {4, 0}}},
	}[topology]
}

// Add counts one seed.
func (r *LossRates) Add(seed *Coverage) {
	if r.seeds++; r.classes == nil {
		r.classes = map[loss]seedCounts{}
	}
	for class, writes := range seed.Lost {
		n := r.classes[class]
		if n.some++; writes >= manyWrites {
			n.many++
		}
		r.classes[class] = n
	}
}

// String formats the counts as one line.
func (r LossRates) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "of %d seeds, those that lose any/at least %d writes as allowed:", r.seeds, manyWrites)
	for _, class := range allowedLosses() {
		fmt.Fprintf(&b, " %s=%d/%d", class, r.classes[class].some, r.classes[class].many)
	}
	return b.String()
}

// Exceeding describes the counts that are too high to be explained by the recorded rates and chance.
func (r LossRates) Exceeding(recorded LossRates) (found []string) {
	check := func(class loss, writes, count, before int) {
		if most := ceiling(before, recorded.seeds, r.seeds); count > most {
			found = append(found, fmt.Sprintf("%s: %d of %d seeds lose %d or more writes, but the recorded %d of %d allow %d",
				class, count, r.seeds, writes, before, recorded.seeds, most))
		}
	}
	for _, class := range allowedLosses() {
		check(class, 1, r.classes[class].some, recorded.classes[class].some)
		check(class, manyWrites, r.classes[class].many, recorded.classes[class].many)
	}
	return found
}

// ceiling returns the highest count in that many seeds that passes Fisher's exact test against a recorded count. The test
// treats both as samples, so it holds for any number of seeds, and for a class that the recorded seeds never showed.
func ceiling(recorded, recordedSeeds, seeds int) int {
	for count := 1 + recorded*seeds/max(recordedSeeds, 1); count <= seeds; count++ {
		// With equal rates, the affected seeds are spread at random over both runs.
		affected, chance := recorded+count, 0.0
		for here := count; here <= min(affected, seeds); here++ {
			chance += math.Exp(logChoose(seeds, here) + logChoose(recordedSeeds, affected-here) -
				logChoose(seeds+recordedSeeds, affected))
		}
		if chance < falseAlarm {
			return count - 1
		}
	}
	return seeds
}

// logChoose returns the logarithm of the binomial coefficient.
func logChoose(n, k int) float64 {
	logFactorial := func(n int) float64 { v, _ := math.Lgamma(float64(n + 1)); return v }
	return logFactorial(n) - logFactorial(k) - logFactorial(n-k)
}
