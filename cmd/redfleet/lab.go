package main

import (
	"cmp"
	"fmt"
	"os"

	"github.com/sirupsen/logrus"
	"github.com/spf13/cobra"

	"github.com/redfleet/redfleet/admin/lab"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/view"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/fleetstatus"
)

func newLab() *cobra.Command {
	cmd := family(&cobra.Command{
		Use:   "lab",
		Short: "Run a local test fleet on loopback addresses",
		Long: `Runs a complete fleet on this host: nodes n1, n2 … on 127.0.0.11, .12 …, Redis and Sentinel on their standard ports,
one process for each agent and coordinator, and a built-in substitute for Consul. Root is not required.
The fleet is named "lab" and its group "main". All files are kept in one directory.`,
		Example: `  redfleet lab up
  redfleet lab kill n1             # simulate a crash of n1
  redfleet lab start n1
  redfleet lab down`,
	})
	cmd.AddCommand(newLabUp(), newLabStatus(), newLabKill(), newLabStart(), newLabDown())
	return cmd
}

type labFlags struct{ dir string }

func (l *labFlags) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&l.dir, "dir", "", "the lab's `FOLDER` (default: $REDFLEET_LAB_DIR or .lab)")
	_ = cmd.MarkFlagDirname("dir") // fails only for an undefined flag
}

// options returns the lab's options. Progress goes to stderr.
func (l *labFlags) options(cmd *cobra.Command) (lab.Options, error) {
	program, err := os.Executable()
	if err != nil {
		return lab.Options{}, fmt.Errorf("finding the path of this binary: %w", err)
	}
	log := logrus.New()
	log.SetOutput(cmd.ErrOrStderr())
	log.SetLevel(logrus.WarnLevel)
	s := style(cmd.ErrOrStderr())
	return lab.Options{
		Dir: cmp.Or(l.dir, os.Getenv("REDFLEET_LAB_DIR"), ".lab"), Program: program, Log: log,
		Assess:   func(w fleet.World) []fleet.Assessment { return fleetstatus.WithProxies(w, assess.Fleet(w)) },
		Progress: func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), view.Progress(text, s)) },
	}, nil
}

// with opens the lab, calls fn and closes the lab.
func (l *labFlags) with(cmd *cobra.Command, fn func(*lab.Lab) error) error {
	o, err := l.options(cmd)
	if err != nil {
		return err
	}
	opened, err := lab.Open(o)
	if err != nil {
		return err
	}
	err = fn(opened)
	if closing := opened.Close(); err == nil {
		err = closing
	}
	return err
}

// completeNodes offers the lab's nodes as the first argument.
func (l *labFlags) completeNodes(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var nodes []cobra.Completion
	if len(args) == 0 {
		_ = l.with(cmd, func(opened *lab.Lab) error { nodes = opened.Nodes(); return nil })
	}
	return nodes, cobra.ShellCompDirectiveNoFileComp
}
