package traffic

import (
	"cmp"
	"slices"
	"strings"
)

// CommandRate is how often a client sends a command.
type CommandRate struct {
	// Command is a name such as `GET` or `OBJECT ENCODING`, or `(UNKNOWN)` if the server has no such command.
	Command string  `json:"command"`
	Rate    float64 `json:"per_s"`
}

// mainCommands is the number of commands that a ranking shows for each client.
const mainCommands = 3

// Rates converts the calls of each command during a sample of the given seconds.
func Rates(calls map[string]int, seconds float64) (rates []CommandRate) {
	for command, n := range calls {
		rates = append(rates, CommandRate{command, float64(n) / seconds})
	}
	return rates
}

// addRates adds more to sum, which it may modify.
func addRates(sum, more []CommandRate) []CommandRate {
	for _, r := range more {
		if i := slices.IndexFunc(sum, func(s CommandRate) bool { return s.Command == r.Command }); i >= 0 {
			sum[i].Rate += r.Rate
		} else {
			sum = append(sum, r)
		}
	}
	return sum
}

// Cost is an entry of INFO commandstats.
type Cost struct{ Calls, Micros float64 }

// Costs has the cost of each command, by its name in INFO commandstats.
type Costs map[string]Cost

// meanTimes returns the mean milliseconds of each command. It prefers the calls during the sample, because a command
// that has become slow may have a long history of fast calls.
func meanTimes(servers []ServerSample) map[string]float64 {
	total, recent, means := Costs{}, Costs{}, map[string]float64{}
	for _, s := range servers {
		total.add(s.Total)
		recent.add(s.Recent)
	}
	for _, costs := range []Costs{total, recent} {
		for command, c := range costs {
			if c.Calls > 0 && command != "exec" { // its time is that of the queued commands, which are counted too
				means[command] = c.Micros / c.Calls / 1000
			}
		}
	}
	return means
}

func (sum Costs) add(more Costs) {
	for command, c := range more {
		sum[command] = Cost{sum[command].Calls + c.Calls, sum[command].Micros + c.Micros}
	}
}

// estimateTimes sets the clients' times, unless means is empty, and keeps only their main commands. omitted has the
// commands of further clients. A proxy's own timings are of no use here: they would blame the clients that had to wait.
func (all Clients) estimateTimes(means map[string]float64, omitted []CommandRate) {
	timeOf := func(rates ...CommandRate) (ms float64) {
		for _, r := range rates {
			ms += r.Rate * means[r.Command]
		}
		return ms
	}
	total := timeOf(omitted...)
	for _, c := range all {
		total += timeOf(c.Main...)
	}
	for _, c := range all {
		rates := c.Main
		if known := len(rates) > 0 || c.Commands == 0; known && !c.Unmeasured && len(means) > 0 {
			c.Time = new(timeOf(rates...))
			c.TimeShare = new(*c.Time / cmp.Or(total, 1))
		}
		slices.SortFunc(rates, func(a, b CommandRate) int {
			return cmp.Or(cmp.Compare(timeOf(b), timeOf(a)), cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.Command, b.Command))
		})
		rates = rates[:min(mainCommands, len(rates))]
		for i, r := range rates {
			rates[i].Command = display(strings.ToUpper(strings.ReplaceAll(r.Command, "|", " ")))
		}
		c.Main = rates
	}
}
