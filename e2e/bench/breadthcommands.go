package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/rbac"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
)

const breadthGroups = 30

// timedCommand is a command's name and its arguments. In those, SPEC stands for a file with the current spec, CHANGED for
// one that also changes a directive of the first group, and REVISION for the revision before the last.
type timedCommand struct{ name, args string }

// fleetCommands lists the commands in an order that leaves the fleet as it was.
func fleetCommands() []timedCommand {
	return []timedCommand{
		{"status", ""}, {"verify", ""}, {"alerts", ""}, {"events", ""}, {"top", ""}, {"nodes", ""}, {"operations", "--all"},
		{"audit", ""}, {"url", "main"}, {"slowlog", "main"}, {"clients", "main"}, {"compare", "main"},
		{"credentials show", "main"}, {"user list", ""}, {"group policy", "main"}, {"cli", "main ping"},
		{"spec show", ""}, {"spec check", "SPEC"}, {"plan", "CHANGED"},
		{"apply", "CHANGED --wait --yes"}, {"spec history", ""}, {"spec diff", "REVISION"}, {"spec revert", "REVISION --wait --yes"},
		{"failover", "main --yes"}, {"replay", "main --list"}, {"drain", "n3 --wait --yes"}, {"undrain", "n3 --wait --yes"},
		{"restart", "main --soak 1s --wait --yes"}, {"credentials rotate", "main --grace 0 --wait --yes"},
	}
}

// commandRun times commands on one lab. The baseline of each is its first, direct run. That of the first is `version`.
type commandRun struct {
	*breadth
	*lab
	first map[string]baseline
}

func (b *breadth) withCommandLab(ctx context.Context, f func(commandRun) error, flags ...string) (err error) {
	l, _, err := b.m.labUp(ctx, failoverNodes, b.m.consul.addr, flags...)
	defer func() { err = errors.Join(err, l.down()) }()
	if err != nil {
		return err
	}
	version, err := l.measureMedian(ctx, 5, "version")
	if err != nil {
		return err
	}
	return f(commandRun{b, l, map[string]baseline{"": {"version", version.took}}})
}

// timeCommands times the commands with one group and with many, and measures what the many cost at rest.
func (b *breadth) timeCommands(ctx context.Context) error {
	return b.withCommandLab(ctx, func(r commandRun) error {
		if err := r.timeAll(ctx, 1, fleetCommands()); err != nil {
			return err
		}
		client, err := consul.New(consul.Options{Address: r.consul})
		if err != nil {
			return err
		}
		defer client.Close()
		if _, err := r.addGroups(ctx, client, breadthGroups-1); err != nil {
			return err
		}
		if err := r.measureIdle(ctx); err != nil {
			return err
		}
		return r.timeAll(ctx, breadthGroups, fleetCommands())
	})
}

func (b *breadth) timeClusterCommands(ctx context.Context) error {
	return b.withCommandLab(ctx, func(r commandRun) error {
		return r.timeAll(ctx, 1, []timedCommand{
			{"cluster scale", "main --shards 5 --instances 4 --dry-run"}, {"cluster move", "main --slots 0-999 --to 2 --wait --yes"},
			{"cluster rebalance", "main --wait --yes"}, {"cluster repair", "main --wait --yes"},
		})
	}, "--topology", "cluster", "--sentinels", "0")
}

// timeAll runs the commands directly, and then those that the API has through it.
func (r commandRun) timeAll(ctx context.Context, groups int, commands []timedCommand) error {
	for _, via := range []string{"direct", "api"} {
		for _, c := range commands {
			offered, inAPI := rbac.Named(c.name)
			if via == "api" && !inAPI {
				continue
			}
			args, err := r.expand(ctx, c)
			if via == "api" {
				args = append(args, "--api", fleet.Addr{Host: r.lab.m.host(1), Port: fleet.PagePort}.String())
			}
			runs := 3
			if inAPI && !offered.Reads {
				runs, err = 1, errors.Join(err, r.awaitVerified(ctx))
			}
			if err != nil {
				return err
			}
			cost, err := r.measureMedian(ctx, runs, args...)
			if err != nil {
				return err
			}
			base, repeated := r.first[c.name]
			if !repeated {
				base, r.first[c.name] = r.first[""], baseline{"one-group-direct", cost.took}
			}
			r.add(row{strings.ReplaceAll(c.name, " ", "-"), fmt.Sprintf("groups=%d via=%s", groups, via), cost, base})
		}
	}
	return nil
}

func (l *lab) awaitVerified(ctx context.Context) error {
	_, err := l.run(ctx, "verify", "--wait")
	return err
}

// expand returns a command's words, with the values of the placeholders.
func (r commandRun) expand(ctx context.Context, c timedCommand) (words []string, err error) {
	words = strings.Fields(c.name + " " + c.args)
	for i, word := range words {
		switch word {
		case "SPEC", "CHANGED":
			var spec string
			if spec, err = r.run(ctx, "spec", "show"); word == "CHANGED" {
				before, after, _ := strings.Cut(spec, "[[group]]")
				first, others, more := strings.Cut(after, "[[group]]")
				if spec = before + "[[group]]" + first + "\n[group.config]\ntimeout = 300\n"; more {
					spec += "[[group]]" + others
				}
			}
			words[i] = filepath.Join(r.dir, "timed.toml")
			err = errors.Join(err, os.WriteFile(words[i], []byte(spec), 0o600))
		case "REVISION":
			words[i], err = r.previousRevision(ctx)
		}
	}
	return words, err
}

func (l *lab) previousRevision(ctx context.Context) (string, error) {
	table, err := l.run(ctx, "spec", "history")
	var numbers []int
	for _, match := range regexp.MustCompile(`(?m)^\W*(\d+) `).FindAllStringSubmatch(table, -1) {
		n, _ := strconv.Atoi(match[1]) // it has only digits
		numbers = append(numbers, n)
	}
	if len(numbers) < 2 {
		return "", errors.Join(err, errors.New("spec history lists fewer than two revisions"))
	}
	slices.Sort(numbers)
	return strconv.Itoa(numbers[len(numbers)-2]), nil
}

// measureMedian returns the run of a command that has the median duration.
func (l *lab) measureMedian(ctx context.Context, runs int, args ...string) (cost, error) {
	all := make([]cost, runs)
	for i := range all {
		var err error
		if all[i], err = l.measure(ctx, args...); err != nil {
			return cost{}, err
		}
	}
	slices.SortFunc(all, func(a, b cost) int { return int(a.took - b.took) })
	return all[runs/2], nil
}

// measureIdle adds a row with the CPU time that the agents use in a second, against that of their servers.
func (r commandRun) measureIdle(ctx context.Context) error {
	const window = 10 * time.Second
	agents, err := r.agents()
	list, failed := processes()
	if err := errors.Join(err, failed, ctxtime.Sleep(ctx, settle)); err != nil {
		return err
	}
	pids := slices.Collect(maps.Values(agents))
	for _, p := range list {
		if p.under(r.dir) && strings.Contains(p.cwd, "/redis-") {
			pids = append(pids, p.pid)
		}
	}
	before, err := usages(pids...)
	if err := errors.Join(err, ctxtime.Sleep(ctx, window)); err != nil {
		return err
	}
	after, err := usages(pids...)
	if err != nil {
		return err
	}
	idle := row{command: "idle-agents", setting: fmt.Sprintf("groups=%d servers=%d", breadthGroups, len(pids)-len(agents))}
	idle.baseline.name = "servers"
	for i, pid := range pids {
		if used := (after[pid].cpu - before[pid].cpu) / (window / time.Second); i < len(agents) {
			idle.took, idle.peak = idle.took+used, max(idle.peak, after[pid].rss)
		} else {
			idle.baseline.took += used
		}
	}
	r.add(idle)
	return nil
}
