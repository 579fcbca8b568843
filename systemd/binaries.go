package systemd

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

// RunsDeletedBinary reports whether a process's binary was deleted or replaced after the process started it.
func RunsDeletedBinary(pid int) bool {
	binary, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // empty if the process has exited
	return strings.HasSuffix(binary, " (deleted)")
}

// DaemonsWithDeletedBinary returns the units of redfleet's daemons that run a deleted binary, sorted by name.
func (s *Supervisor) DaemonsWithDeletedBinary(ctx context.Context) ([]string, error) {
	conn, err := s.connection()
	if err != nil {
		return nil, err
	}
	ctx, cancel := withCallTimeout(ctx, callTimeout)
	defer cancel()
	running, err := conn.ListUnitsByPatternsContext(ctx, []string{"active"},
		[]string{"redfleet-agent.service", "redfleet-coordinator.service", "redfleet-proxy.service"})
	if err != nil {
		return nil, fmt.Errorf("listing redfleet's daemons: %w", err)
	}
	var units []string
	for _, u := range running {
		property, err := conn.GetServicePropertyContext(ctx, u.Name, "MainPID")
		if err != nil {
			return nil, fmt.Errorf("querying systemd for %s: %w", u.Name, err)
		}
		if pid, _ := property.Value.Value().(uint32); RunsDeletedBinary(int(pid)) {
			units = append(units, strings.TrimSuffix(u.Name, ".service"))
		}
	}
	slices.Sort(units)
	return units, nil
}
