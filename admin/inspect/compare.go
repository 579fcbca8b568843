package inspect

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/data/keycopy"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/shards"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/text"
)

const (
	// maxMasterChanges is how often a comparison starts a shard again. masterWait is how long it waits for a master.
	maxMasterChanges = 5
	masterWait       = time.Minute
)

// CompareRequest is the request of [Compare].
type CompareRequest struct {
	Group  string `arg:"group"`
	Rate   int    `flag:"rate" default:"10000" help:"compare at most <N> keys per second; 0 for no limit"`
	Repair bool   `flag:"repair" help:"sync each replica that differs in full from its master, one at a time"`
	admin.Confirmation
}

// Prompts reports whether the request is expected to need an answer.
func (r CompareRequest) Prompts() bool { return r.Repair && !r.Yes }

// Comparison is the JSON of `compare`; docs/reference/json.md describes it.
type Comparison struct {
	Fleet string `json:"fleet"`
	Group string `json:"group"`
	// Keys counts the keys that were read from the masters.
	Keys int64 `json:"keys"`
	// Differences and NotCompared are the sums over all replicas.
	Differences int64               `json:"differences"`
	NotCompared int64               `json:"not_compared"`
	Seconds     float64             `json:"seconds"`
	Replicas    []ReplicaComparison `json:"replicas"`
	// SlotsMoved is set if a cluster moved slots meanwhile, whose keys may have been missed.
	SlotsMoved bool `json:"slots_moved,omitempty"`
}

// ReplicaComparison is the result for one replica.
type ReplicaComparison struct {
	Node   string     `json:"node"`
	Addr   fleet.Addr `json:"addr"`
	Master fleet.Addr `json:"master,omitzero"`
	keycopy.ReplicaDiff
	// Problem is set if the replica was not compared completely.
	Problem string `json:"problem,omitempty"`
	// Repaired is set if the replica has since synced in full.
	Repaired bool `json:"repaired,omitempty"`
}

// Compare compares the contents of a group's replicas with their masters, and repairs them if requested.
func Compare(ctx context.Context, c *admin.Client, r CompareRequest, ui admin.UI) (_ *Comparison, err error) {
	s := c.Begin("compare", ui)
	defer s.End(&err)
	if r.Rate < 0 {
		return nil, admin.Usagef("--rate is %d; it must be a number of keys per second, or 0 for no limit", r.Rate)
	}
	g, err := openForData(ctx, s, r.Group)
	if err != nil {
		return nil, err
	}
	defer keycopy.CollectLessOften()()
	run := &comparing{s: s, g: g, began: time.Now(), Comparison: Comparison{Fleet: s.Fleet, Group: r.Group}}
	if err := run.compareShards(ctx, r.Rate); err != nil {
		return nil, fmt.Errorf("cannot compare group %s: %w; see: redfleet status %[1]s", r.Group, err)
	}
	result := run.finish()
	if r.Repair && result.Differences > 0 {
		if err := repairReplicas(ctx, s, result, r.Yes); err != nil {
			return result, err
		}
	}
	return result, result.verdict()
}

// verdict returns the error for replicas that still differ, or were not compared.
func (c *Comparison) verdict() error {
	var differing, failed int
	for _, r := range c.Replicas {
		switch {
		case r.Repaired:
		case r.Differences() > 0:
			differing++
		case r.Problem != "":
			failed++
		}
	}
	switch {
	case differing > 0:
		return &admin.Error{Code: admin.ExitCheckFailed, Err: fmt.Errorf("found differences on %s", text.Count(differing, "replica")),
			Next: "to replace their data with the master's: redfleet compare " + c.Group + " --repair"}
	case failed > 0:
		return fmt.Errorf("%s could not be compared; see: redfleet status %s", text.Count(failed, "replica"), c.Group)
	}
	return nil
}

// comparing is one run of Compare.
type comparing struct {
	Comparison
	s     *admin.Session
	g     admin.LiveGroup
	began time.Time
	// seen has the servers of the shards that are done, and spent is the time that their last attempts took.
	seen  []fleet.Addr
	spent time.Duration
	// total is the number of keys that the masters had at the start.
	total int64
}

// compareShards compares one shard after another. It starts a shard again if its master changes.
func (c *comparing) compareShards(ctx context.Context, rate int) error {
	var first []shards.Shard
	for changes := 0; ; {
		found, err := c.findShards(ctx)
		if err != nil {
			return err
		}
		if first == nil {
			first, c.total = found, c.countKeys(ctx, found)
		}
		c.SlotsMoved = c.SlotsMoved || !slices.EqualFunc(first, found, func(was, is shards.Shard) bool {
			return slices.Equal(was.Slots, is.Slots) && len(is.Moving) == 0
		})
		next := slices.IndexFunc(found, func(sh shards.Shard) bool { return !slices.Contains(c.seen, sh.Master) })
		if next < 0 {
			return nil
		}
		err = c.compareShard(ctx, found[next], rate)
		if err != nil && (!errors.Is(err, keycopy.ErrChanged) || changes == maxMasterChanges) {
			return err
		} else if err != nil {
			changes++
			c.s.Progressf("starting again, because %v", err)
			_ = ctxtime.Sleep(ctx, time.Second) // findShards reports a cancellation
		}
	}
}

// findShards returns the masters with their replicas, and waits for a failover to end.
func (c *comparing) findShards(ctx context.Context) ([]shards.Shard, error) {
	if c.g.Records.Site(c.Group).Dormant() {
		return c.standbyShards(), ctx.Err()
	}
	for end, reported := time.Now().Add(masterWait), false; ; reported = true {
		found, err := c.g.Servers.Find(ctx)
		if !errors.Is(err, shards.ErrUnsettled) || time.Now().After(end) {
			return found, err
		}
		if !reported {
			c.s.Progressf("%v; retrying for up to %s", err, masterWait)
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return nil, err
		}
	}
}

// standbyShards returns the servers that replicate from the other site, each with the servers that follow it.
func (c *comparing) standbyShards() (found []shards.Shard) {
	all := c.g.Servers.Addrs
	for _, head := range all {
		if _, report := c.server(head); report == nil || slices.Contains(all, report.Master) {
			continue
		}
		followers := slices.DeleteFunc(slices.Clone(all), func(addr fleet.Addr) bool {
			_, report := c.server(addr)
			return report == nil || report.Master != head
		})
		found = append(found, shards.Shard{Master: head, Replicas: followers})
	}
	return found
}

// server returns the node of the server at addr, and its report if it is running.
func (c *comparing) server(addr fleet.Addr) (node string, _ *fleet.RedisReport) {
	for node, goal := range c.g.Records.Goals {
		for _, g := range goal.Instances {
			if g.Addr != addr || g.Group != c.Group {
				continue
			}
			r := c.g.Records.Reports[node]
			if in := r.Report.Instance(g.ID); r.Alive && in != nil {
				return node, in.Redis
			}
			return node, nil
		}
	}
	return "", nil
}

// countKeys returns the masters' number of keys, or 0 after an error, which the comparison then reports.
func (c *comparing) countKeys(ctx context.Context, found []shards.Shard) int64 {
	var masters []keycopy.Shard
	for _, sh := range found {
		masters = append(masters, keycopy.ShardOf(c.g.Servers, shards.Shard{Master: sh.Master, Slots: sh.Slots}))
	}
	side, err := keycopy.Open(ctx, masters...)
	if err != nil {
		return 0
	}
	defer side.Close()
	count, _ := side.Count(ctx)
	return count.Keys
}

func (c *comparing) compareShard(ctx context.Context, sh shards.Shard, rate int) error {
	keys, began, step := c.Keys, time.Now(), c.s.Steps()
	step("comparing")
	options := keycopy.ReplicaOptions{Rate: rate, Standby: c.g.Records.Site(c.Group).Dormant(), Progress: func(n int64) {
		keys = c.Keys + n
		step("compared " + keycopy.Pace(keys, max(c.total, keys), c.spent+time.Since(began)))
	}}
	diffs, err := keycopy.CompareReplicas(ctx, keycopy.ShardOf(c.g.Servers, sh), options)
	if err != nil {
		return err
	}
	c.spent += time.Since(began)
	c.Keys, c.seen = keys, slices.Concat(c.seen, sh.Replicas, []fleet.Addr{sh.Master})
	for i, d := range diffs {
		r := ReplicaComparison{Addr: sh.Replicas[i], Master: sh.Master, ReplicaDiff: d}
		r.Node, _ = c.server(r.Addr)
		if d.Err != nil {
			r.Problem = strings.TrimPrefix(d.Err.Error(), keycopy.ErrChanged.Error()+": ") // the master has not changed
		}
		c.Replicas = append(c.Replicas, r)
	}
	return nil
}

// finish adds the servers that belong to no shard, and the totals.
func (c *comparing) finish() *Comparison {
	for _, addr := range c.g.Servers.Addrs {
		node, report := c.server(addr)
		if !slices.Contains(c.seen, addr) && !c.hasNoSlots(report) {
			const problem = "it does not respond, or follows no master"
			c.Replicas = append(c.Replicas, ReplicaComparison{Node: node, Addr: addr, Problem: problem})
		}
	}
	for _, r := range c.Replicas {
		c.Differences, c.NotCompared = c.Differences+r.Differences(), c.NotCompared+r.Uncompared
	}
	c.Replicas = append([]ReplicaComparison{}, c.Replicas...) // never null in the JSON
	c.Seconds = time.Since(c.began).Round(time.Millisecond).Seconds()
	return &c.Comparison
}

// hasNoSlots reports whether a server that was not compared belongs to a cluster's shard without slots.
func (c *comparing) hasNoSlots(report *fleet.RedisReport) bool {
	return c.g.Servers.Cluster && report != nil && !slices.Contains(c.seen, report.Master) &&
		!slices.ContainsFunc(report.Replicas, func(addr fleet.Addr) bool { return slices.Contains(c.seen, addr) })
}
