package join

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/ctxtime"
	"github.com/redfleet/redfleet/internal/text"
	"github.com/redfleet/redfleet/systemd"
)

// The daemons' units.
const (
	AgentUnit       = "redfleet-agent.service"
	CoordinatorUnit = "redfleet-coordinator.service"
	ProxyUnit       = "redfleet-proxy.service"
	AddressUnit     = "redfleet-address.service"
)

// Units is the part of systemd that joining needs.
type Units interface {
	Daemon(ctx context.Context, unit string) (systemd.Daemon, error)
	Run(ctx context.Context, unit string) error
	RunOrReload(ctx context.Context, unit string) error
}

var _ Units = (*systemd.Manager)(nil)

// Daemons returns the units that the node should run.
func (p *Plan) Daemons() (units []string) {
	if !p.Alone {
		units = append(units, AgentUnit)
	}
	if p.Coordinator != nil {
		units = append(units, CoordinatorUnit)
	}
	if p.Proxy != nil {
		units = append(units, ProxyUnit)
	}
	if p.Address {
		units = append(units, AddressUnit)
	}
	return units
}

// Installed returns an error if a unit is not installed. Call it before Write.
func (p *Plan) Installed(ctx context.Context, u Units) error {
	for _, unit := range p.Daemons() {
		d, err := u.Daemon(ctx, unit)
		if err != nil {
			return err
		}
		if !d.Installed {
			return fmt.Errorf("systemd unit %s not found: install the redfleet package first (dpkg -i redfleet_*.deb)", unit)
		}
	}
	return nil
}

// KeepCurrent makes Start skip the daemons that are enabled, active and newer than the host's files in etc, and
// makes Await accept their present reports. It compares times, because an interrupted join may have written the
// files without restarting the daemons. Call it before Write.
func (p *Plan) KeepCurrent(ctx context.Context, u Units, etc string) error {
	modified, err := p.lastModified(etc)
	needsRestart := func(f File) bool { return filepath.Base(f.Path) != specfile.ProxyZoneName } // the proxy rereads that
	if err != nil || slices.ContainsFunc(p.Files, needsRestart) {
		return err
	}
	p.kept = map[string]int{}
	for _, unit := range p.Daemons() {
		d, err := u.Daemon(ctx, unit)
		if err != nil {
			return err
		}
		loaded := d.Started
		if unit == AddressUnit { // Start only reloads it
			loaded = d.Changed
		}
		if d.Enabled && d.Active == "active" && loaded.After(modified) {
			p.kept[unit] = d.Restarts
		}
	}
	return nil
}

// lastModified returns the latest modification time of the files that join manages for the host's daemons.
func (p *Plan) lastModified(etc string) (last time.Time, err error) {
	files := map[string][]string{
		AgentUnit:       {"agent.toml", "consul.token", "fleet.key", filepath.Base(p.Agent.WithDefaults().KeyFile)},
		CoordinatorUnit: {"coordinator.toml", "coordinator.token"},
		ProxyUnit:       {"proxy.toml", proxyToken, ProxyKeyName},
		AddressUnit:     {"keepalived.conf"},
	}
	names := []string{caFile, certFile, keyFile, authFile}
	for _, unit := range p.Daemons() {
		names = append(names, files[unit]...)
	}
	for _, name := range names {
		switch info, err := os.Stat(filepath.Join(etc, name)); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return last, err
		case info.ModTime().After(last):
			last = info.ModTime()
		}
	}
	return last, nil
}

func (p *Plan) keeps(unit string) bool {
	_, kept := p.kept[unit]
	return kept
}

// ToStart returns the units that Start starts or restarts.
func (p *Plan) ToStart() []string { return slices.DeleteFunc(p.Daemons(), p.keeps) }

// Start enables and starts or restarts the daemons. Instances are unaffected (promise fail-static).
func (p *Plan) Start(ctx context.Context, u Units) error {
	for _, unit := range p.ToStart() {
		run := u.Run
		if unit == AddressUnit { // a restart would move the address, and break the connections to it
			run = u.RunOrReload
		}
		if err := run(ctx, unit); err != nil {
			return err
		}
	}
	return nil
}

// maxRestarts is the number of restarts after which a daemon counts as failed.
const maxRestarts = 3

// Intervals between polls and between progress messages.
const (
	pollInterval     = 100 * time.Millisecond
	progressInterval = 3 * time.Second
)

// Await waits until all daemons are running and the newly started agent and proxy have reported, or
// ctx is done. It calls progress every few seconds.
func (p *Plan) Await(ctx context.Context, u Units, progress func(string)) error {
	if !p.Alone {
		if err := p.await(ctx, u, progress, AgentUnit, p.Agent.Consul, p.agentMissing); err != nil {
			return err
		}
	}
	if p.Proxy == nil {
		return nil
	}
	if p.keeps(ProxyUnit) {
		p.proxyStarted = time.Time{}
	}
	return p.await(ctx, u, progress, ProxyUnit, p.Proxy.Consul, p.proxyMissing)
}

// await waits for one daemon's report, reading it with that daemon's token.
func (p *Plan) await(ctx context.Context, u Units, progress func(string), unit string, access specfile.ConsulConfig,
	missing func(context.Context, *consul.Client) (string, error)) error {
	client, err := consul.New(access.Options())
	if err != nil {
		return err
	}
	defer client.Close()
	began, reported := time.Now(), time.Now()
	for {
		waits, err := p.unitsMissing(ctx, u)
		if err == nil && waits == "" {
			waits, err = missing(ctx, client)
		}
		if err != nil || waits == "" {
			return err
		}
		if time.Since(reported) >= progressInterval {
			reported = time.Now()
			progress(fmt.Sprintf("%s (%.0f s)", waits, time.Since(began).Seconds()))
		}
		if ctxtime.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("%s; gave up after %.0f s: %w; see journalctl -u %s, then run the same redfleet join again",
				waits, time.Since(began).Seconds(), context.Cause(ctx), unit)
		}
	}
}

// unitsMissing describes the first inactive unit, or returns "". Its errors are permanent.
func (p *Plan) unitsMissing(ctx context.Context, u Units) (string, error) {
	for _, unit := range p.Daemons() {
		d, err := u.Daemon(ctx, unit)
		if err != nil {
			return "", err
		}
		if d.Restarts-p.kept[unit] >= maxRestarts || d.Active == "failed" {
			return "", fmt.Errorf("%s keeps failing (%s, result %s, restarted %s); see journalctl -u %s",
				unit, d.Active, d.Result, text.Count(d.Restarts, "time"), unit)
		}
		if d.Active != "active" {
			return fmt.Sprintf("waiting for %s, which is %s (%s)", unit, d.Active, d.Sub), nil
		}
	}
	return "", nil
}

// agentMissing returns a progress message until the new agent has reported, and then "".
func (p *Plan) agentMissing(ctx context.Context, client *consul.Client) (string, error) {
	key := fleet.KeysOf(p.Agent.Fleet).Report(p.Agent.Node)
	entry, found, err := client.Get(ctx, key)
	switch {
	case errors.Is(err, consul.ErrDenied):
		return "", err
	case err != nil:
		return "waiting for Consul: " + err.Error(), nil
	case !found || entry.Session == "" || len(entry.Value) == 0:
		return "waiting for the agent's first report in Consul", nil
	}
	report, err := records.Decode[fleet.Report](key, entry.Value)
	if err != nil || report.Boot == p.boot && !p.keeps(AgentUnit) || report.Address != p.Agent.Address {
		return "waiting for the agent's new report in Consul", nil //nolint:nilerr // an outdated report is not an error
	}
	return "", nil
}
