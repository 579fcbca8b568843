package sim

import (
	"math"
	"strings"
	"testing"
)

// chanceOfAlarm returns the probability that a run fails against a record of 600 seeds, given the true rates of both.
func chanceOfAlarm(before, after float64, seeds int) (chance float64) {
	const recordedSeeds = 600
	binomial := func(n, k int, p float64) float64 {
		return math.Exp(logChoose(n, k) + float64(k)*math.Log(p) + float64(n-k)*math.Log(1-p))
	}
	for recorded := range recordedSeeds + 1 {
		weight := binomial(recordedSeeds, recorded, before)
		if weight < 1e-9 {
			continue
		}
		for count := ceiling(recorded, recordedSeeds, seeds) + 1; count <= seeds; count++ {
			chance += weight * binomial(seeds, count, after)
		}
	}
	return chance
}

func TestCeiling(t *testing.T) {
	for _, seeds := range []int{40, 300, 3000} {
		for _, rate := range []float64{0.001, 0.01, 0.1} {
			if chance := chanceOfAlarm(rate, rate, seeds); chance > falseAlarm {
				t.Errorf("%d seeds at an unchanged rate of %v fail with probability %v", seeds, rate, chance)
			}
		}
	}
	for _, c := range []struct {
		seeds         int
		before, after float64
	}{{300, 0.001, 0.06}, {300, 0.1, 0.25}, {3000, 0.001, 0.04}, {3000, 0.1, 0.2}} {
		if chance := chanceOfAlarm(c.before, c.after, c.seeds); chance < 0.9 {
			t.Errorf("%+v fails only with probability %v", c, chance)
		}
	}
}

func TestLossRatesExceeding(t *testing.T) {
	// ratesOf returns the rates of 300 seeds, of which the first ones lose writes in a class.
	ratesOf := func(class loss, seeds, writes int) (r LossRates) {
		for i := range 300 {
			c := NewCoverage()
			if i < seeds {
				c.lost(class, writes)
			}
			r.Add(c)
		}
		return r
	}
	recorded := ratesOf(inMinority, 20, 1)
	for name, c := range map[string]struct {
		run  LossRates
		want string
	}{
		"a few more seeds":            {ratesOf(inMinority, 30, 1), ""},
		"one seed with many writes":   {ratesOf(inRace, 1, 500), ""},
		"three times as many seeds":   {ratesOf(inMinority, 60, 1), "minority: 60 of 300 seeds lose 1 or more"},
		"the same seeds lose more":    {ratesOf(inMinority, 20, manyWrites), "minority: 20 of 300 seeds lose 10 or more"},
		"a class that was never seen": {ratesOf(withoutAgent, 20, 1), "no_agent: 20 of 300 seeds lose 1 or more"},
	} {
		got := strings.Join(c.run.Exceeding(recorded), "\n")
		if (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
