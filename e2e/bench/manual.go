package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The address plan and the password of e2e/bench/byhand/common.sh.
const manualPassword = "by-hand-and-throwaway"

func (g *manualGroup) host(node int) string { return fmt.Sprintf("%s.%d", g.m.net, 50+node) }

// manualGroup is a group that e2e/bench/byhand built.
type manualGroup struct {
	m   *machine
	dir string
}

// manualUp runs bringup.sh and returns the time that it reports, counted from its first process.
func (m *machine) manualUp(ctx context.Context, nodes int, kind string) (*manualGroup, time.Duration, error) {
	b := &manualGroup{m: m, dir: filepath.Join(m.temp, "byhand")}
	out, err := b.script(ctx, "bringup.sh", strconv.Itoa(nodes), kind)
	if err != nil {
		return b, 0, err
	}
	took, err := time.ParseDuration(strings.TrimSpace(out) + "s")
	return b, took, err
}

// script runs one of the scripts on this group.
func (g *manualGroup) script(ctx context.Context, name string, args ...string) (string, error) {
	words := []string{"BYHAND_NET=" + g.m.net, filepath.Join(g.m.scripts, name), g.dir}
	return command(ctx, "env", append(words, args...)...)
}

func (g *manualGroup) down() error {
	if _, err := os.Stat(filepath.Join(g.dir, "nodes")); err != nil {
		return nil // nothing was started
	}
	ctx, cancel := context.WithTimeout(context.Background(), cleanupLimit)
	defer cancel()
	_, err := g.script(ctx, "stop.sh")
	return err
}

func (g *manualGroup) start(ctx context.Context, node int) error {
	_, err := g.script(ctx, "start.sh", strconv.Itoa(node))
	return err
}

// pids returns the PIDs of a node's server and sentinel.
func (g *manualGroup) pids(node int) ([]int, error) {
	var pids []int
	for _, name := range []string{"redis", "sentinel"} {
		text, err := os.ReadFile(filepath.Join(g.dir, "n"+strconv.Itoa(node), name+".pid"))
		if err != nil {
			return nil, err
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}
	return pids, nil
}
