package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/join"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/text"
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
	dead, err := s.findHosts(ctx, request.Hosts)
	if err != nil {
		return nil, refusal(err)
	}
	if len(dead) > 0 {
		return s.uninstallDead(ctx, dead, request)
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
	question = fmt.Sprintf("Fleet %s will be stopped and uninstalled on %s. %s Continue?", s.Fleet, text.List(namesOf(leaving)), question)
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

// findHosts connects to the hosts, including those named that only Consul still knows. It returns the named ones that are dead.
func (s *session) findHosts(ctx context.Context, names []string) (dead []string, _ error) {
	if s.managesConsul() {
		if err := s.loadConsulSecrets(time.Now()); err != nil {
			return nil, err
		}
	}
	failed := s.inspect(ctx, s.all)
	if err := each(s.where(func(h *host) bool { return h.facts.files != nil }), func(h *host) error { return s.checkIdentity(h.Host, h.facts) }); err != nil {
		return nil, err
	}
	missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(s.all, func(h *host) bool { return h.Name == name && h.ssh != nil })
	})
	unread := func(h *host) bool { return h.facts.files == nil && !slices.Contains(missing, h.Name) }
	if len(missing) == 0 || slices.ContainsFunc(s.all, unread) {
		return nil, failed
	}
	s.all = s.where(func(h *host) bool { return h.ssh != nil })
	if err := s.findEntry(s.all); err != nil || s.entry == nil {
		return nil, cmp.Or(err, failed, errors.New("Consul is not running on any host"))
	}
	if err := s.checkToken(ctx); err != nil {
		return nil, err
	}
	state, err := s.load(ctx)
	if err != nil {
		return nil, err
	}
	members, err := s.entry.consul.Members(ctx)
	for _, name := range missing {
		member, isMember := members[name]
		switch _, isProxy := state.Proxies[name]; {
		case err != nil:
		case !isMember && !isProxy && !slices.Contains(state.KnownNodes(), name) && len(s.issuedRoles(name)) == 0:
			err = admin.Usagef("the fleet has no host %q%s", name, admin.DidYouMean(name, namesOf(s.all)))
		case !member.Alive && (isMember || !state.Reports[name].Alive && !state.Proxies[name].Alive):
			dead = append(dead, name)
		case failed != nil:
			err = failed
		default:
			h := &host{Host: specfile.Host{Name: name, Address: cmp.Or(member.Address, state.Reports[name].Report.Address)}}
			s.all, err = append(s.all, h), s.inspect(ctx, []*host{h})
		}
	}
	if len(dead) > 0 && len(dead) < len(names) {
		err = cmp.Or(err, fmt.Errorf("%s cannot be reached; remove dead and running hosts with separate commands", text.List(dead)))
	}
	return dead, err
}

// uninstallDead removes hosts that cannot be reached from the fleet.
func (s *session) uninstallDead(ctx context.Context, names []string, request UninstallRequest) (*Result, error) {
	question := fmt.Sprintf("%s seems to be dead, and will be permanently removed from its groups and from Consul. Continue?", text.List(names))
	if !request.Yes && !s.ui.Confirm(ctx, admin.Question{Text: question}) {
		return nil, admin.WithCode(admin.ExitPending, admin.ErrNotConfirmed)
	}
	result := s.newResult()
	for _, name := range names {
		const change = "remove the dead host from the fleet"
		if err := s.step(name, change, func() error { return s.removeDead(ctx, name, "", param.Defaults[Request]().Timeout) }); err != nil {
			return nil, interrupted(err, true)
		}
		result.Changed = true
		result.Hosts = append(result.Hosts, HostResult{Name: name, Roles: []string{}, Changes: []string{change}})
		result.Notes = append(result.Notes, s.stillKnows(name), fmt.Sprintf("remove %s from the files in %s, if they still list it", name, s.Dir))
	}
	return result, nil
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
	return s.managesConsul() && trustsNewest(s.secrets[caCertificate], h.facts.files[consulCAFile])
}

// checkUninstall checks that the other hosts can do without the leaving ones.
func (s *session) checkUninstall(ctx context.Context, leaving, staying []*host) error {
	if len(staying) == 0 {
		return nil
	}
	coordinates := func(h *host) bool { return h.facts.runs(join.CoordinatorUnit) }
	if slices.ContainsFunc(leaving, coordinates) && !slices.ContainsFunc(staying, coordinates) {
		return fmt.Errorf("no other host runs a coordinator; give the role %q to one, and run redfleet deploy first", specfile.RoleCoordinator)
	}
	if len(consulServers(leaving)) > 0 && len(consulServers(staying)) == 0 {
		return fmt.Errorf("no other host is a Consul server; give the role %q to more hosts, and run redfleet deploy first", specfile.RoleConsulServer)
	}
	s.entry = nil
	if err := s.findEntry(staying); err != nil || s.entry == nil {
		return cmp.Or(err, fmt.Errorf("Consul is not running on the other hosts; run redfleet deploy %s first",
			escape.Shell(s.Dir)))
	}
	if err := s.checkToken(ctx); err != nil {
		return err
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
		{"delete the keys and tokens", "disable", "", "fleet.key* consul.token* coordinator.token* consul-client.key* " +
			proxySecrets + " " + ViewerToken},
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
		result.Notes = append(result.Notes, fmt.Sprintf("remove %s from %s, or the next deploy installs it again", text.List(namesOf(leaving)), s.path(setup.HostsFile)))
	case !deleted:
		result.Notes = append(result.Notes, fmt.Sprintf("the data is still on the hosts, and redfleet deploy %s "+
			"starts the fleet again", escape.Shell(s.Dir)))
	case !s.managesConsul():
		result.Notes = append(result.Notes, "the existing Consul still has the fleet's records; delete them with: redfleet fleet remove "+s.Fleet)
	}
	return result
}
