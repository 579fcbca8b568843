package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// maxGrowth is how much longer a command may take with ten times the data.
const maxGrowth = 13

// cost is what a command or a baseline took.
type cost struct {
	took time.Duration
	// peak is the resident memory of the command and its scratch servers.
	peak int64
}

// baseline is what a row is compared with.
type baseline struct {
	name string
	took time.Duration
}

// row is one measurement of bench breadth.
type row struct {
	command string
	// setting has the other fields that identify the row.
	setting string
	cost
	baseline baseline
}

func (r row) ratio() float64 { return r.took.Seconds() / r.baseline.took.Seconds() }

func (r row) String() string {
	return fmt.Sprintf("breadth command=%s %s s=%.3f rss_mb=%.0f baseline=%s ratio=%.2f",
		r.command, r.setting, r.took.Seconds(), mb(r.peak), r.baseline.name, r.ratio())
}

// breadth collects the rows of a run.
type breadth struct {
	m    *machine
	rows []row
	// worstGrowth belongs to the row grewMost. The ratios are those of the first shape, at its larger size.
	worstGrowth, importRatio, overwriteRatio float64
	grewMost                                 string
}

func (b *breadth) add(r row) {
	b.rows = append(b.rows, r)
	fmt.Println(r)
}

// benchBreadth times each command on small and large fleets, and each data command on several shapes and sizes of data.
func benchBreadth(ctx context.Context, flags *flag.FlagSet, args []string, binary *string) error {
	gb := flags.Float64("gb", defaultShapeGB, "about the memory of each shape of data, at its larger size")
	only := flags.String("only", "", "comma-separated parts (default all)")
	network := flags.String("net", "127.0.0", "first three octets of the loopback addresses")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if *gb < 0.01 {
		return errors.New("--gb must be at least 0.01")
	}
	b := &breadth{}
	parts, err := selectParts(b.parts(*gb/defaultShapeGB), *only)
	for i := 0; err == nil && i < len(parts); i++ {
		progress("part %s", parts[i].name)
		err = withMachine(ctx, *binary, func(m *machine) error {
			b.m, m.net = m, *network
			return parts[i].run(ctx)
		})
	}
	if err != nil {
		return err
	}
	fmt.Printf("breadth rows=%d worst_growth=%.1f import_ratio=%.2f overwrite_ratio=%.2f\n",
		len(b.rows), b.worstGrowth, b.importRatio, b.overwriteRatio)
	if b.worstGrowth > maxGrowth {
		return fmt.Errorf("%s takes more than %d times as long with ten times the data", b.grewMost, maxGrowth)
	}
	return nil
}

type breadthPart struct {
	name string
	run  func(context.Context) error
}

func (b *breadth) parts(scale float64) (all []breadthPart) {
	for _, s := range shapes() {
		s.count = int(math.Round(float64(s.count) * scale))
		all = append(all, breadthPart{s.name, func(ctx context.Context) error { return b.timeShape(ctx, s) }})
	}
	return append(all, breadthPart{"delay", b.timeDelayedCompare}, breadthPart{"commands", b.timeCommands},
		breadthPart{"cluster", b.timeClusterCommands})
}

// selectParts returns the parts that a comma-separated list names, or all if it is empty.
func selectParts(all []breadthPart, list string) (selected []breadthPart, _ error) {
	if list == "" {
		return all, nil
	}
	var names []string
	for _, p := range all {
		names = append(names, p.name)
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("--only %s: the parts are %s", name, strings.Join(names, ", "))
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}
