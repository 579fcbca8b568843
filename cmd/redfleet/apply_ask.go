package main

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// named prompts for the name of each affected group that holds data but never served.
func (a *application) named(p specdiff.Plan) error {
	for _, group := range slices.Sorted(maps.Keys(p.Data)) {
		if slices.Contains(a.remake, group) {
			continue
		}
		fmt.Fprintf(a.ask, "Group %s has never served, but has data on %s. Its servers will be stopped. The data is kept, and is reused "+
			"if a\ngroup with that name is created again. Type the group's name to continue: ", group, strings.Join(p.Data[group], ", "))
		if !typed(a.in, group) {
			return &exitError{exitPending, fmt.Errorf("group %s was not confirmed; nothing was changed; in a script, use --remake %s", group, group)}
		}
	}
	return nil
}

// typed reads a line and reports whether it equals name.
func typed(in *bufio.Reader, name string) bool {
	var line string
	err := textfile.Waiting(func() error {
		line, _ = in.ReadString('\n')
		return nil
	})
	return err == nil && strings.TrimSpace(line) == name
}

// agreed prompts for confirmation if the plan can remove keys, backups or a user, restarts servers,
// moves slots, or changes members, TLS or a service, or if the operator has not seen the spec.
func (a *application) agreed(p specdiff.Plan) error {
	risky := a.unseen
	if rolled := admin.ChangedGroups(p, true); len(rolled) > 0 {
		risky = true
		fmt.Fprintf(a.ask, "This needs a rolling restart of %s. Each master is switched over before it restarts, which pauses writes for about 0.3 s.\n", count(len(rolled), "group"))
	}
	for _, s := range p.Set {
		if u := s.Upgrade; u != nil && u.NoReturn != "" {
			fmt.Fprintf(a.ask, "Group %s: the switchover is the point of no return, because %s.\n", s.Group.Name, u.NoReturn)
		}
		if s.Evicts != "" {
			risky = true
			fmt.Fprintf(a.ask, "Group %s: %s.\n", s.Group.Name, s.Evicts)
		}
	}
	for _, r := range p.Reshape {
		if r.Was.SameMembers(r.Group) && r.Was.Service == r.Group.Service {
			continue
		}
		risky = true
		for _, l := range r.Lines() {
			fmt.Fprintf(a.ask, "Group %s, on %s: %s (%s).\n", l.Group, strings.Join(l.Nodes, " "), l.Change(), l.Reason)
		}
	}
	for _, l := range p.TLS {
		risky = true
		fmt.Fprintf(a.ask, "Group %s: %s (%s).\n", l.Group, l.Change(), l.Reason)
	}
	for _, s := range p.Scale {
		if l := s.Lines()[0]; l.Effect == specdiff.MovesData {
			risky = true
			fmt.Fprintf(a.ask, "Cluster %s will be scaled online (%s).\n", l.Group, l.Reason)
		}
	}
	for _, l := range p.BackupLines("") {
		if strings.HasPrefix(l.Reason, specdiff.RemovesBackups) {
			risky = true
			fmt.Fprintf(a.ask, "Group %s: %s (%s).\n", l.Group, l.Change(), l.Reason)
		}
	}
	for _, l := range p.UserLines("") {
		if l.Reason == specdiff.EndsUser {
			risky = true
			fmt.Fprintf(a.ask, "Group %s: user %s will be removed: %s.\n", l.Group, strings.TrimPrefix(l.Key, "user."), l.Reason)
		}
	}
	if !risky || a.yes || confirmed(a.in, a.ask, "Apply these changes?") {
		return nil
	}
	return &exitError{exitPending, errors.New("nothing was changed; use --yes to skip the confirmation prompt")}
}
