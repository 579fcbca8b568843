package deploy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specdiff"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/textfile"
)

// PullRequest is the request of [Pull].
type PullRequest struct {
	Access
	Host string `arg:"host,optional"`
}

// puller is one run of Pull.
type puller struct {
	*session
	notes []string
}

// Pull rebuilds or updates a fleet directory from the hosts.
func Pull(ctx context.Context, caller admin.Caller, request PullRequest, ui admin.UI) (*Result, error) {
	d := newDirectory(request.Dir)
	switch err := d.readHosts(); {
	case errors.Is(err, fs.ErrNotExist) && request.Host == "":
		return nil, admin.Usagef("%s does not exist; add the SSH destination of a host that runs a coordinator", d.path(setup.HostsFile))
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	p := &puller{session: newSession(ctx, d, request.Access, caller, ui)}
	defer p.close()
	deployed, err := p.pullHosts(ctx, request.Host)
	if err == nil {
		err = p.ignoreSecrets()
	}
	if err == nil {
		err = p.pullSecrets()
	}
	if err == nil {
		err = p.pullSettings()
	}
	if err == nil {
		err = p.pullFromConsul(ctx, deployed)
	}
	if err != nil {
		return nil, err
	}
	result := p.newResult()
	result.Changed, result.Notes = true, append(result.Notes, p.notes...)
	for _, h := range p.all {
		result.Hosts = append(result.Hosts, HostResult{h.Name, h.Address, h.Roles, []string{}})
	}
	return result, nil
}

// pullHosts fetches hosts.toml if the fleet's settings differ from the local ones, and connects to the hosts that respond.
func (p *puller) pullHosts(ctx context.Context, destination string) (record, error) {
	if destination != "" {
		p.all = []*host{{Host: specfile.Host{Name: destination, SSH: destination}}}
	}
	if err := p.inspectReachable(ctx); err != nil {
		return record{}, err
	}
	deployed := newestRecord(p.all)
	delete(deployed.Values, consulBinaryValue)                                              // not part of the file
	maps.DeleteFunc(deployed.Values, func(key, _ string) bool { return roleOf(key) != "" }) // left to pullSettings
	switch {
	case deployed.Revision > 0 && !maps.Equal(deployed.Values, valuesOf(p.hosts)):
		if err := cmp.Or(p.replace(p.path(setup.HostsFile), []byte(deployed.Text)), p.readHosts()); err != nil {
			return deployed, err
		}
	case len(p.hosts.Hosts) == 0:
		return deployed, fmt.Errorf("%s has no copy of %s; name a host that runs a coordinator, or create the file with redfleet init and "+
			"the fleet's nodes, and pull again", destination, setup.HostsFile)
	case destination == "":
		return deployed, nil
	}
	p.all, p.notes = hostsOf(p.hosts), slices.DeleteFunc(p.notes, func(note string) bool { return strings.HasPrefix(note, skipped) })
	return deployed, p.inspectReachable(ctx)
}

const skipped = "skipped "

// inspectReachable drops the hosts that cannot be reached, unless that is all of them.
func (p *puller) inspectReachable(ctx context.Context) error {
	p.ui.Progress("connecting to " + p.hostNames())
	err := p.inspect(ctx, p.all)
	p.all = p.where(func(h *host) bool { return h.facts.files != nil })
	if err != nil && len(p.all) > 0 {
		p.notes = append(p.notes, skipped+err.Error())
		return nil
	}
	return err
}

// replace writes a file, and keeps a different one under another name.
func (p *puller) replace(path string, content []byte) error {
	old, err := os.ReadFile(path) //nolint:gosec // in the fleet directory
	if bytes.Equal(old, content) {
		return nil
	}
	if err == nil {
		if err := os.Link(path, p.backupOf(path)); err != nil {
			return err
		}
	}
	return writePrivate(path, content)
}

// backupOf returns the name under which a replaced file or directory is kept, and adds a note on it.
func (p *puller) backupOf(path string) string {
	backup := path + ".before-pull-" + time.Now().UTC().Format("20060102T150405.000")
	p.notes = append(p.notes, fmt.Sprintf("replaced %s; yours is now %s", path, backup))
	return backup
}

// pullSecrets fetches the fleet key and Consul's certificates, and generates what no host has.
func (p *puller) pullSecrets() (err error) {
	for _, h := range p.all {
		if key, err := secret.ParseKey(fleetKeyFile, h.facts.files[fleetKeyFile]); err == nil && key.Node() == "" && !key.Proxy() {
			if err := p.replace(p.KeyFile(), h.facts.files[fleetKeyFile]); err != nil {
				return err
			}
			break
		}
	}
	if p.key, err = secret.LoadKey(p.KeyFile()); err != nil {
		return fmt.Errorf("no reachable host has the fleet key as a plain file; restore it from a backup: %w", err)
	}
	p.Fleet = p.key.Fleet()
	if !p.managesConsul() {
		return nil
	}
	var trusted []byte
	for _, h := range p.all {
		if ca := h.facts.files[consulCAFile]; !trustsNewest(trusted, ca) && ca != nil {
			trusted = ca
		}
	}
	if trusted == nil {
		return fmt.Errorf("no host has a Consul that deploy set up; to use an existing one, set address under [consul] in %s", p.path(setup.HostsFile))
	}
	if err := p.setAsideUntrustedCA(trusted); err != nil {
		return err
	}
	if err := p.loadConsulSecrets(time.Now()); err != nil {
		return err
	}
	p.adoptGossipKey(p.all)
	if p.setSecret(caCertificate, trusted); !trustsNewest(trusted, p.secrets[caSecret]) {
		p.setSecret(caCertificate, slices.Concat(trusted, certificateOf(p.secrets[caSecret])))
		p.notes = append(p.notes, "the key of Consul's CA is on no host, so the next deploy adds a new CA, and restarts Consul and the daemons in turn")
	}
	for _, h := range p.all {
		if f := h.facts.files; f[consulDir+"/agent.pem"] != nil {
			p.setSecret(agentSecret(h.Host), f[consulDir+"/agent.pem"])
			p.setSecret(daemonSecret(h.Host), f[consulDir+"/redfleet.key"])
			p.setSecret(operatorSecret, f[consulDir+"/redfleet.key"]) // the hosts may not trust this directory's CA yet
		}
	}
	return p.saveSecrets()
}

// setAsideUntrustedCA moves this copy's Consul credentials away unless the hosts trust their CA. A rotation may have
// revoked it, and deploying it again would let removed hosts back in.
func (p *puller) setAsideUntrustedCA(trusted []byte) error {
	own, err := secret.ReadPrivate(p.secretPath(caSecret))
	if errors.Is(err, fs.ErrNotExist) || trustsNewest(trusted, own) {
		return nil
	} else if err != nil {
		return err
	}
	dir := filepath.Dir(p.secretPath(caSecret))
	return os.Rename(dir, p.backupOf(dir))
}

// pullFromConsul fetches the tokens and the spec.
func (p *puller) pullFromConsul(ctx context.Context, deployed record) error {
	if err := cmp.Or(p.findIsolated(ctx), p.findEntry(p.all)); err != nil {
		return err
	}
	if p.entry == nil {
		p.notes = append(p.notes, "Consul has no leader, so "+setup.SpecFile+" may be out of date; redfleet deploy starts Consul")
		if exists(p.path(setup.SpecFile)) || deployed.Spec == "" {
			return nil
		}
		return writePrivate(p.path(setup.SpecFile), []byte(deployed.Spec))
	}
	if p.managesConsul() {
		if err := p.awaitConsul(ctx, p.entry, true); err != nil {
			return err
		}
	}
	if err := cmp.Or(p.pullTokens(ctx), p.writeEnvironment()); err != nil {
		return err
	}
	state, err := p.load(ctx)
	if err != nil || state.Spec == nil {
		return err
	}
	client, err := p.admin()
	if err != nil {
		return err
	}
	client.Begin("pull", p.ui).AuditRead(ctx, "") // the directory now has the fleet key and the tokens
	if !p.hasSpecOf(state) {
		text, err := pulledSpec(state)
		if err == nil {
			err = p.replace(p.path(setup.SpecFile), text)
		}
		if err != nil {
			return err
		}
	}
	return p.saveRevisions(ctx, deployed.Revision)
}

// hasSpecOf reports whether the directory's spec means the same as the stored one.
func (p *puller) hasSpecOf(state fleet.State) bool {
	text, _ := textfile.Read(p.path(setup.SpecFile)) // a missing file is not valid
	own, _, err := specfile.ParseSpec(setup.SpecFile, text)
	if err == nil {
		own, _, err = p.completed(own.WithKeptLevels(state.Spec.Spec, specfile.OmittingDurability(text)), text, state, nil)
	}
	return err == nil && len(specdiff.DiffSpecs(own, state.Spec.Spec)) == 0
}

// pullTokens saves the tokens that Consul has.
func (p *puller) pullTokens(ctx context.Context) error {
	if !p.usesTokens() {
		return nil
	}
	if err := p.checkToken(ctx); err != nil {
		return err
	}
	policies, err := p.policies(ctx)
	for _, policy := range policies {
		token, found, err := p.entry.consul.FindToken(ctx, policy.Name())
		if found {
			err = writePrivate(p.TokenFile(policy.Title()), []byte(token.Secret+"\n"))
		}
		if err != nil {
			return err
		}
	}
	return err
}
