package traffic

import (
	"cmp"
	"maps"
	"slices"
)

// The measures by which a client can be at the top.
const (
	ByTime        = "time"
	ByCommands    = "commands"
	ByBytes       = "bytes"
	ByConnections = "connections"
	ByBuffered    = "buffered"
)

// Measures returns the measures, in the order in which they are shown.
func Measures() []string { return []string{ByTime, ByCommands, ByBytes, ByConnections, ByBuffered} }

// Measure returns the client's value for one of Measures, or 0 if it is unknown.
func (c Client) Measure(by string) float64 {
	switch by {
	case ByTime:
		return *cmp.Or(c.Time, new(float64))
	case ByCommands:
		return c.Commands
	case ByBytes:
		return c.BytesIn + *cmp.Or(c.BytesOut, new(float64))
	case ByConnections:
		return float64(c.Connections)
	}
	return float64(c.Buffered)
}

// bytesPerCommand is how much traffic ranks like one command, so that few commands with large values rank high too.
const bytesPerCommand = 10 << 10

func (c Client) load() float64 { return c.Commands + c.Measure(ByBytes)/bytesPerCommand }

// rank sorts the clients by load, and sets their TopBy.
func (all Clients) rank() []*Client {
	sorted := slices.SortedFunc(maps.Values(all), func(a, b *Client) int {
		return cmp.Or(cmp.Compare(b.load(), a.load()), cmp.Compare(b.Connections, a.Connections),
			cmp.Compare(a.Address, b.Address), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Proxy, b.Proxy))
	})
	if len(sorted) == 0 {
		return nil
	}
	for _, by := range Measures() {
		top := slices.MaxFunc(sorted, func(a, b *Client) int { return cmp.Compare(a.Measure(by), b.Measure(by)) })
		if top.Measure(by) > 0 {
			top.TopBy = append(top.TopBy, by)
		}
	}
	return sorted
}

// busiest returns the n busiest clients and the top one by each measure, and the number of the others.
func (all Clients) busiest(n int) (busiest []Client, omitted int) {
	busiest = []Client{}
	for i, c := range all.rank() {
		if i < n || len(c.TopBy) > 0 {
			busiest = append(busiest, *c)
		}
	}
	return busiest, len(all) - len(busiest)
}

// Summarize returns a proxy's n busiest clients and the top one by each measure. A proxy does not know which commands
// are slow, so it adds the client that sends each command most often.
func (all Clients) Summarize(n int) (sample ProxySample) {
	sorted, rates, senders := all.rank(), map[string]float64{}, map[string]*Client{}
	for _, c := range sorted {
		for _, r := range c.Main {
			if r.Rate > rates[r.Command] {
				rates[r.Command], senders[r.Command] = r.Rate, c
			}
		}
	}
	for i, c := range sorted {
		if i < n || len(c.TopBy) > 0 || slices.ContainsFunc(c.Main, func(r CommandRate) bool { return senders[r.Command] == c }) {
			sample.Clients = append(sample.Clients, *c)
		} else {
			sample.Omitted, sample.OmittedCommands = sample.Omitted+1, addRates(sample.OmittedCommands, c.Main)
		}
	}
	return sample
}
