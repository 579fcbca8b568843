// Package lab runs a complete fleet on one host, in one directory and without root. Nodes use
// loopback addresses, each daemon is a separate process, and devconsul replaces Consul unless a
// real one is configured.
//
// The lab only starts and kills processes, which run the same code as in production.
package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/renameio/v2"
	"github.com/sirupsen/logrus"

	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/format/redisconf"
	"github.com/redfleet/redfleet/internal/sys/process"
)

// ErrNoLab is returned if the directory contains no lab.
var ErrNoLab = errors.New("there is no lab")

// Options configures access to a lab.
type Options struct {
	// Dir is the lab's directory.
	Dir string
	// Program is the absolute path of the redfleet binary.
	Program string
	Log     logrus.FieldLogger
	// Progress, if set, receives progress messages.
	Progress func(string)
	// Assess evaluates the fleet's groups as `redfleet verify` does.
	Assess func(fleet.State) []fleet.Assessment
}

func (o Options) progress(format string, args ...any) {
	if o.Progress != nil {
		o.Progress(fmt.Sprintf(format, args...))
	}
}

// Lab is a handle to a lab on disk.
type Lab struct {
	Options
	Plan  Plan
	units *process.Supervisor
	// known is true if the lab already existed, and swapped if its engine binary is being replaced.
	known, swapped bool
	// server is the engine path resolved by Up. The agents have a different PATH.
	server string
}

// planFile marks a lab directory. Nothing is deleted from a directory without it.
const planFile = "lab.json"

// Open opens the lab in o.Dir, or returns ErrNoLab.
func Open(o Options) (*Lab, error) {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, fmt.Errorf("resolving the lab directory: %w", err)
	}
	o.Dir = dir
	data, err := os.ReadFile(filepath.Join(dir, planFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w in %s; start one with: redfleet lab up --dir %s", ErrNoLab, dir, escape.Shell(dir))
	}
	if err != nil {
		return nil, fmt.Errorf("reading the lab configuration: %w", err)
	}
	l := &Lab{Options: o, known: true}
	if err := json.Unmarshal(data, &l.Plan); err != nil {
		return nil, fmt.Errorf("%s cannot be read (%w); stop the lab's processes manually and remove the directory",
			filepath.Join(dir, planFile), err)
	}
	l.units = process.New(l.path("run"), o.Log)
	return l, nil
}

// DirOf returns the directory of the lab that an agent's settings file belongs to, or "".
func DirOf(agentFile string) string {
	dir := filepath.Dir(filepath.Dir(agentFile))
	if _, err := os.Stat(filepath.Join(dir, planFile)); err != nil || agentFile == "" {
		return ""
	}
	return dir
}

// openOrCreate opens the lab in o.Dir or prepares a new one. It starts nothing.
func openOrCreate(o Options, asked Plan) (*Lab, error) {
	l, err := Open(o)
	if err == nil {
		plan, err := asked.mergeInto(l.Plan)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.swapped, l.Plan = plan.RedisServer != l.Plan.RedisServer, plan
		return l, nil
	}
	if !errors.Is(err, ErrNoLab) {
		return nil, err
	}
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, fmt.Errorf("resolving the lab directory: %w", err)
	}
	l = &Lab{Options: o, Plan: asked.withDefaults()}
	if err := l.Plan.validate(); err != nil {
		return nil, err
	}
	if err := errors.Join(redisconf.CheckDir(o.Dir), checkEmptyDir(o.Dir)); err != nil {
		return nil, err
	}
	return l, nil
}

// checkEmptyDir fails if dir exists and is not empty.
func checkEmptyDir(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading the lab directory: %w", err)
	}
	return fmt.Errorf("%s contains files that do not belong to a lab (%s …); choose another directory with --dir", dir, entries[0].Name())
}

// create creates the lab's directory and planFile.
func (l *Lab) create() error {
	if err := os.MkdirAll(l.Dir, 0o700); err != nil {
		return fmt.Errorf("creating the lab directory: %w", err)
	}
	if err := l.savePlan(); err != nil {
		return err
	}
	if err := os.WriteFile(l.path(".gitignore"), []byte("*\n"), 0o600); err != nil {
		return fmt.Errorf("keeping the lab's key and passwords out of Git: %w", err)
	}
	l.units = process.New(l.path("run"), l.Log)
	return nil
}

func (l *Lab) savePlan() error {
	data, err := json.MarshalIndent(l.Plan, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding the lab configuration: %w", err)
	}
	if err := renameio.WriteFile(l.path(planFile), append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("saving the lab configuration: %w", err)
	}
	return nil
}

// Close stops monitoring the lab's processes, which keep running.
func (l *Lab) Close() error {
	if l.units == nil {
		return nil
	}
	return l.units.Close()
}

func (l *Lab) path(parts ...string) string {
	return filepath.Join(append([]string{l.Dir}, parts...)...)
}

// node returns the index of the named node.
func (l *Lab) node(name string) (int, error) {
	nodes := l.Plan.nodes()
	if i := slices.Index(nodes, name); i >= 0 {
		return i, nil
	}
	return 0, fmt.Errorf("the lab has no node %q; it has n1 to n%d", name, l.Plan.Nodes)
}

// Nodes returns the node names.
func (l *Lab) Nodes() []string { return l.Plan.nodes() }

// KeyFile returns the path of the fleet key.
func (l *Lab) KeyFile() string { return l.path("fleet.key") }

// EnvFile returns the path of a shell script that points redfleet commands at this lab.
func (l *Lab) EnvFile() string { return l.path("env") }

// ConsulAddr returns the lab's Consul address.
func (l *Lab) ConsulAddr() string { return l.Plan.consulAddr() }

// State reads the fleet's state. It writes nothing (hazard K6).
func (l *Lab) State(ctx context.Context, now time.Time) (fleet.State, error) {
	client, err := l.dial()
	if err != nil {
		return fleet.State{}, err
	}
	defer client.Close()
	return records.LoadState(ctx, client, Fleet, now, true)
}

// LastAdvance returns when a server of the lab last made progress in a load or a sync, or zero if that is unknown.
func (o Options) LastAdvance(ctx context.Context) time.Time {
	l, err := Open(o)
	if err != nil {
		return time.Time{}
	}
	defer func() { _ = l.Close() }()
	state, _ := l.State(ctx, time.Now())
	return state.LastAdvance()
}

// logOf returns the log path of a daemon.
func (l *Lab) logOf(name fleet.InstanceID) string {
	if name == devconsulUnit {
		return l.devconsul().Log
	}
	for i := range l.Plan.nodes() {
		for _, u := range l.daemons(i) {
			if u.Name == name {
				return u.Log
			}
		}
	}
	return ""
}

// lastLines returns the last n lines of text, indented.
func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	return "  " + strings.Join(lines[max(0, len(lines)-n):], "\n  ")
}
