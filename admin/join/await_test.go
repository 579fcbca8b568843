package join

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/redis/engine"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/systemd"
)

// units is a fake systemd that reports the same state for every unit.
type units struct {
	state systemd.Daemon
	asked []string
}

func (u *units) Daemon(context.Context, string) (systemd.Daemon, error) { return u.state, nil }

func (u *units) Run(_ context.Context, unit string) error {
	u.asked = append(u.asked, unit)
	return nil
}

func (u *units) RunOrReload(ctx context.Context, unit string) error {
	return u.Run(ctx, "reload "+unit)
}

func TestUnitsMustBeInstalled(t *testing.T) {
	t.Parallel()
	p := &Plan{}
	if err := p.Installed(t.Context(), &units{}); err == nil || !strings.Contains(err.Error(), "install the redfleet package first") {
		t.Errorf("error %v", err)
	}
	u := &units{state: systemd.Daemon{Installed: true}}
	if err := errors.Join(p.Installed(t.Context(), u), p.Start(t.Context(), u)); err != nil || !slices.Equal(u.asked, []string{AgentUnit}) {
		t.Errorf("%v; it started %v", err, u.asked)
	}
}

func TestKeepCurrent(t *testing.T) {
	t.Parallel()
	started := time.Now().Add(-time.Hour)
	all := []string{AgentUnit, ProxyUnit, "reload " + AddressUnit}
	for name, c := range map[string]struct {
		newer string // a file modified after the daemons started
		edit  func(*Plan, *systemd.Daemon)
		want  []string
	}{
		"nothing changed":         {},
		"restarted long ago":      {edit: func(_ *Plan, d *systemd.Daemon) { d.Restarts = maxRestarts }},
		"file of an unused unit":  {newer: "coordinator.toml"},
		"backup file":             {newer: "agent.toml.before-join-20260101T000000"},
		"interrupted after write": {newer: "agent.toml", want: all},
		"new proxy token":         {newer: proxyToken, want: all},
		"new certificate":         {newer: caFile, want: all},
		"reloaded since": {newer: "keepalived.conf", want: all[:2],
			edit: func(_ *Plan, d *systemd.Daemon) { d.Changed = time.Now() }},
		"file to write": {want: all, edit: func(p *Plan, _ *systemd.Daemon) { p.Files = []File{{}} }},
		"only a zone":   {newer: "proxy.zone", edit: func(p *Plan, _ *systemd.Daemon) { p.Files = []File{{Path: "/etc/proxy.zone"}} }},
		"disabled":      {want: all, edit: func(_ *Plan, d *systemd.Daemon) { d.Enabled = false }},
		"stopped":       {want: all, edit: func(_ *Plan, d *systemd.Daemon) { d.Active = "inactive" }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			etc := t.TempDir()
			write := func(name string, at time.Time) {
				path := filepath.Join(etc, name)
				errtest.Must(t, errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, at, at)))
			}
			write("agent.toml", started.Add(-time.Second))
			if c.newer != "" {
				write(c.newer, started.Add(time.Second))
			}
			p := &Plan{Proxy: &specfile.ProxyConfig{}, Address: true}
			u := &units{state: systemd.Daemon{Enabled: true, Active: "active", Started: started, Changed: started}}
			if c.edit != nil {
				c.edit(p, &u.state)
			}
			err := errors.Join(p.KeepCurrent(t.Context(), u, etc), p.Start(t.Context(), u))
			if err != nil || !slices.Equal(u.asked, c.want) {
				t.Errorf("started %q, want %q; error: %v", u.asked, c.want, err)
			}
			if _, err := p.unitsMissing(t.Context(), u); err != nil {
				t.Error(err)
			}
		})
	}
}

// jobs records the order of apt runs and unit masks.
type jobs struct {
	order []string
	err   error
}

func (j *jobs) MaskMissing(_ context.Context, units ...string) ([]string, error) {
	j.order = append(j.order, "mask "+strings.Join(units, " "))
	return units, nil
}

func (j *jobs) RunJob(_ context.Context, job systemd.Job, tick func(time.Duration)) error {
	j.order = append(j.order, "apt "+job.Argv[len(job.Argv)-1])
	tick(5 * time.Second)
	return j.err
}

// TestInstallEngine checks that the distribution's units are masked before apt runs (hazard E2) and
// that a failure points to the journal. It does not run apt.
func TestInstallEngine(t *testing.T) {
	t.Parallel()
	j := &jobs{err: &systemd.JobError{Unit: EngineUnit, Result: "exit-code", Status: 100}}
	var messages []string
	_, err := InstallEngine(t.Context(), j, fleet.EngineValkey, func(text string) { messages = append(messages, text) })
	if err == nil || !strings.Contains(err.Error(), "journalctl -u "+EngineUnit) {
		t.Errorf("error %v", err)
	}
	if want := []string{"mask valkey-server.service valkey-sentinel.service", "apt valkey-server"}; !slices.Equal(j.order, want) {
		t.Errorf("it did %q, want %q", j.order, want)
	}
	if len(messages) != 3 || !strings.Contains(messages[2], "5 s") {
		t.Errorf("output: %q", messages)
	}
}

func TestMissingEngine(t *testing.T) {
	t.Parallel()
	none := map[string]string{fleet.EngineRedis: "/nowhere/redis-server", fleet.EngineValkey: "/nowhere/valkey-server"}
	for wanted, want := range map[string]string{"": fleet.EngineRedis, fleet.EngineValkey: fleet.EngineValkey} {
		if got, err := MissingEngine(t.Context(), wanted, fleet.Engines(), none); got != want || err != nil {
			t.Errorf("wanting %q on a machine with none: %q, %v; want %q", wanted, got, err, want)
		}
	}
	if got, err := MissingEngine(t.Context(), "", fleet.Engines(), map[string]string{fleet.EngineValkey: "/nowhere/valkey-server"}); got != "" || err != nil {
		t.Errorf("with a redis: %q, %v", got, err)
	}
	bad := map[string]string{fleet.EngineRedis: "/bin/true"}
	if got, err := MissingEngine(t.Context(), fleet.EngineRedis, fleet.Engines(), bad); err == nil || errors.Is(err, engine.ErrMissing) {
		t.Errorf("with a program that is none: %q, %v", got, err)
	}
}
