package deploy

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/ha/health"
)

// UninstallRequest is the request of [Uninstall].
type UninstallRequest struct {
	Access
	Hosts      []string `arg:"host,optional"`
	DeleteData bool     `flag:"delete-data" help:"also delete the data and settings of Redis, redfleet and Consul"`
	admin.Confirmation
}

// Uninstall removes redfleet, and a Consul that deploy set up, from all hosts or from some that run no instances.
func Uninstall(ctx context.Context, caller admin.Caller, request UninstallRequest, ui admin.UI) (*Result, error) {
	d, err := openDirectory(request.Dir)
	if err != nil {
		return nil, err
	}
	s := newSession(ctx, d, request.Access, caller, ui)
	defer s.close()
	for _, name := range request.Hosts {
		if known := namesOf(s.all); !slices.Contains(known, name) {
			return nil, admin.Usagef("%s has no host %q%s", d.path(setup.HostsFile), name, admin.DidYouMean(name, known))
		}
	}
	leaving := s.where(func(h *host) bool { return len(request.Hosts) == 0 || slices.Contains(request.Hosts, h.Name) })
	staying := s.where(func(h *host) bool { return !slices.Contains(leaving, h) })
	if err := s.checkUninstall(ctx, leaving, staying); err != nil {
		return nil, refusal(err)
	}
	question, change := "Its data is kept.", "uninstall, and keep the data"
	if request.DeleteData {
		question, change = "ALL ITS DATA ON THESE HOSTS WILL BE DELETED.", "uninstall, and delete the data"
	}
	question = fmt.Sprintf("Fleet %s will be stopped and uninstalled on %s. %s Continue?", s.Fleet, health.List(namesOf(leaving)), question)
	if !request.Yes && !ui.Confirm(ctx, admin.Question{Text: question}) {
		return nil, admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
	}
	err = s.stop(ctx, leaving)
	if err == nil && len(staying) > 0 {
		err = inTurn(leaving, func(h *host) error { return s.leave(ctx, h) })
	}
	if err == nil {
		err = each(leaving, func(h *host) error {
			return s.runStep(ctx, h, change, nil, "uninstall", s.uninstallArgs(h, request.DeleteData, len(staying) > 0)...)
		})
	}
	if err == nil && len(staying) == 0 && request.DeleteData && s.managesConsul() {
		err = s.removeTokenFiles()
	}
	if err != nil {
		return nil, &admin.Error{Code: admin.ExitCode(err), Err: err, Next: "run the same command again; it continues where it stopped"}
	}
	return s.describeUninstall(leaving, change, request.DeleteData), nil
}

// uninstallArgs returns the arguments of the uninstall step. Consul's data holds the tokens and the gossip key, so a
// host must not keep it if the fleet continues.
func (s *session) uninstallArgs(h *host, deleteData, fleetContinues bool) []string {
	data, consul := "", ""
	if deleteData {
		data = "delete"
	}
	if s.ownsConsul(h) {
		if consul = "keep"; deleteData || fleetContinues {
			consul = "delete"
		}
	}
	return []string{data, consul}
}

// ownsConsul reports whether the host's Consul was set up from this directory.
func (s *session) ownsConsul(h *host) bool {
	ca, err := os.ReadFile(s.path(caCertificate))
	return err == nil && s.managesConsul() && bytes.Equal(ca, h.facts.files[consulCAFile])
}

// checkUninstall checks that the leaving hosts belong to the fleet, and that the others can do without them.
func (s *session) checkUninstall(ctx context.Context, leaving, staying []*host) error {
	if err := s.inspect(ctx, s.all); err != nil {
		return err
	}
	if err := each(leaving, func(h *host) error { return s.checkIdentity(h.Host, h.facts) }); err != nil || len(staying) == 0 {
		return err
	}
	coordinates := func(h *host) bool { return h.facts.runs(join.CoordinatorUnit) }
	if slices.ContainsFunc(leaving, coordinates) && !slices.ContainsFunc(staying, coordinates) {
		return fmt.Errorf("no other host runs a coordinator; give the role %q to one, and run redfleet deploy first", specfile.RoleCoordinator)
	}
	if len(consulServers(leaving)) > 0 && len(consulServers(staying)) == 0 {
		return fmt.Errorf("no other host is a Consul server; give the role %q to more hosts, and run redfleet deploy first", specfile.RoleConsulServer)
	}
	if err := s.findEntry(staying); err != nil || s.entry == nil {
		return cmp.Or(err, fmt.Errorf("Consul is not running on the other hosts; run redfleet deploy %s first", s.Dir))
	}
	if len(consulServers(leaving)) > 0 {
		if err := s.awaitVoters(ctx, consulServers(staying)); err != nil {
			return err
		}
	}
	state, err := s.load(ctx)
	if err != nil {
		return err
	}
	return each(leaving, func(h *host) error {
		assigned := func(i fleet.InstanceGoal) bool { return i.Assigned != fleet.Held }
		if len(groupsOf(specOf(state), h.Name)) > 0 || slices.ContainsFunc(state.Goals[h.Name].Instances, assigned) {
			return fmt.Errorf("it still runs instances; remove it from its groups in %s, and run redfleet deploy first", s.path(setup.SpecFile))
		}
		return nil
	})
}

// stop stops the daemons on all hosts, then the sentinels and then the servers, so that nothing fails over. It also
// deletes the keys and tokens, which the fleet directory has.
func (s *session) stop(ctx context.Context, hosts []*host) error {
	units := join.AddressUnit + " " + join.ProxyUnit + " " + join.CoordinatorUnit + " " + join.AgentUnit
	for _, step := range [][]string{
		{"stop the daemons", "disable", units, "deploy.sum"},
		{"stop the sentinels", "stop", "redfleet-sentinel@*"},
		{"stop the servers", "stop", "redfleet-redis@*"},
		{"delete the keys and tokens", "disable", "", "fleet.key* proxy.key* consul.token* coordinator.token* proxy.token* consul-client.key*"},
	} {
		if err := each(hosts, func(h *host) error { return s.runStep(ctx, h, step[0], nil, step[1], step[2:]...) }); err != nil {
			return err
		}
	}
	return nil
}

// leave removes a host from the fleet that the other hosts continue to run.
func (s *session) leave(ctx context.Context, h *host) error {
	return s.step(h.Name, "leave the fleet", func() error {
		units, secrets := secretsOf(specfile.RoleCoordinator)
		if _, err := h.run(ctx, nil, "disable", units, secrets); err != nil {
			return err
		}
		if s.ownsConsul(h) && h.facts.runs(consulUnit) {
			if err := s.openConsul(h); err != nil {
				return err
			}
			_ = h.consul.Leave(ctx) // the agent may exit before it answers; the next step shows the result
			err := poll(ctx, consulTimeout, func() error {
				members, err := s.entry.consul.Members(ctx)
				if members[h.Name].Alive {
					return fmt.Errorf("its Consul agent has not left; see journalctl -u consul on %s", h.Name)
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		return s.retire(ctx, h.Name)
	})
}

// removeTokenFiles deletes the tokens of a Consul whose data is gone, so that the next deploy creates new ones.
func (d *directory) removeTokenFiles() error {
	paths, err := filepath.Glob(d.TokenFile("*"))
	for _, path := range paths {
		if path != d.path(managementSecret) {
			err = cmp.Or(err, os.Remove(path))
		}
	}
	return err
}

func (s *session) describeUninstall(leaving []*host, change string, deleted bool) *Result {
	result := s.newResult()
	result.Changed = true
	for _, h := range leaving {
		result.Hosts = append(result.Hosts, HostResult{h.Name, h.Address, h.Roles, []string{change}})
		if dir := h.facts.agent.DataDir; deleted && dir != "" && filepath.Clean(dir) != "/var/lib/redfleet" {
			result.Notes = append(result.Notes, fmt.Sprintf("%s: the data in %s was kept; delete it manually", h.Name, dir))
		}
	}
	switch {
	case len(leaving) < len(s.all):
		result.Notes = append(result.Notes, fmt.Sprintf("remove %s from %s, or the next deploy installs it again", health.List(namesOf(leaving)), s.path(setup.HostsFile)))
	case !deleted:
		result.Notes = append(result.Notes, fmt.Sprintf("the data is still on the hosts, and redfleet deploy %s starts the fleet again", s.Dir))
	case !s.managesConsul():
		result.Notes = append(result.Notes, "the existing Consul still has the fleet's records; delete them with: redfleet fleet remove "+s.Fleet)
	}
	return result
}
