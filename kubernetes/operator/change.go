package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/agent/directives"
	"github.com/redfleet/redfleet/coordinator/assess"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/kubernetes/api/v1alpha1"
)

// changeGroup brings the members and the fleet's spec in line with the resource.
func (p *pass) changeGroup(ctx context.Context) error {
	defer func() {
		zones := assess.ZoneWarnings(p.state, p.g.Name) // the condition Spread reports these
		own := slices.DeleteFunc(assess.Group(p.state, p.g.Name).Warnings, func(w string) bool { return slices.Contains(zones, w) })
		p.warnings = slices.Concat(p.warnings, p.fleet.warnings, own)
	}()
	if older := p.state.UnsupportedDaemons(); len(older) > 0 {
		return fmt.Errorf("not changing the group, because these daemons are older than 0.6.0: %s; go back to the "+
			"operator of 0.6.0, and restart the members with the annotation %s",
			strings.Join(older, ", "), v1alpha1.RestartAnnotation)
	}
	if err := p.checkLimit(ctx); err != nil {
		return err
	}
	// A rollout has nothing to protect in a group that is forming, or that has no replica. A group without a record may
	// be serving.
	_, recorded := p.state.Groups[p.g.Name]
	outdated, err := p.ensureMembers(ctx, !p.serving() && (recorded || !p.g.Status.Initialized))
	if err != nil {
		return err
	}
	switch member, module := p.missingModule(); {
	case module == "":
		applied, err := p.apply(ctx)
		switch unsupported, _ := errors.AsType[unsupportedError](err); {
		case applied:
		case !p.newPodsMayAccept(ctx, err):
			return err
		case outdated || p.rolling():
			p.poll = true
			p.waitFor("new pods, because the current ones do not support the spec")
		case unsupported.oldAgent:
			return fmt.Errorf("%w. To restart the members with the new agent, run: kubectl annotate --overwrite "+
				"-n %s redisgroup/%s %s=$(date +%%s)", err, p.g.Namespace, p.g.Name, v1alpha1.RestartAnnotation)
		default:
			return err
		}
	case p.serving() && (outdated || p.rolling()): // the new pods may bring it
		p.waitFor("pods with the module " + module)
	default:
		return invalid(fmt.Sprintf("spec.modules: the image of %s has no executable %s.so; "+
			"add it to /opt/redfleet/modules, or use another image", member, module))
	}
	if outdated && !p.rolling() {
		if err := p.refuseToStop("not replacing the pods", p.lastCopies()); err != nil {
			return err
		}
	}
	if outdated && len(p.neededMembers()) == 1 {
		_, err = p.ensureMembers(ctx, true)
		return err
	}
	return errors.Join(p.startRollout(ctx, outdated), p.removeMembers(ctx))
}

// missingModule returns a module that the resource adds, and a member that lacks its file.
func (p *pass) missingModule() (member, module string) {
	var applied fleet.GroupSpec
	if !p.removed() {
		applied, _ = p.state.Spec.Spec.Group(p.g.Name)
	}
	added := fleet.ModulesNotIn(p.g.Spec.Modules, applied.Modules)
	for _, member := range p.members {
		if r := p.state.Reports[member]; r.Alive {
			if missing := fleet.ModulesNotIn(added, r.Report.Modules); len(missing) > 0 {
				return member, missing[0]
			}
		}
	}
	return "", ""
}

// admin returns a client for commands, which reads the password files of the spec from passwords.
func (p *pass) admin(passwords map[string]string) *admin.Client {
	var agents []string
	for _, node := range slices.Sorted(maps.Keys(p.state.Reports)) {
		if r := p.state.Reports[node]; r.Alive && p.state.WhyUnresponsive(node) == "" {
			agents = append(agents, cmp.Or(r.Report.HTTP, net.JoinHostPort(r.Report.Address, strconv.Itoa(agentPort))))
		}
	}
	return &admin.Client{Target: p.fleet.target, Caller: admin.Caller{Name: "operator", Via: "kubernetes"}, FindEngine: directives.Finder(p.fleet.key, agents),
		StartsProxies: true,
		Files: func(path string) ([]byte, error) {
			if password, known := passwords[path]; known {
				return []byte(password), nil
			}
			return nil, fs.ErrNotExist
		}}
}

// apply applies the spec once for each version, and reports whether the fleet has it.
func (p *pass) apply(ctx context.Context) (bool, error) {
	wanted, err := p.g.fleetSpec(p.members)
	if err != nil {
		return false, err
	}
	f, attempt := p.fleet, hash(p.g.UID, p.g.Generation, wanted, p.passwords)
	if f.attempt == attempt && f.failure == nil && !p.removed() {
		return true, nil
	}
	needsUpgrade := errors.As(f.failure, new(unsupportedError))
	// A spec that is accepted just before the end of a rollout would start it again.
	tooEarly := time.Now().Before(f.retryAt) || p.rolling() && needsUpgrade
	if f.attempt == attempt && f.failure != nil && tooEarly {
		return false, f.failure
	}
	for _, member := range p.members {
		if !p.state.Reports[member].Alive && !p.runsInstances(member) {
			p.waitFor("the agent of " + member)
			return false, nil
		}
	}
	passwords := maps.Clone(p.passwords)
	if p.serving() { // only a rotation can change a password that is in use
		maps.Copy(passwords, p.current)
	}
	r := param.Defaults[spec.ApplyRequest]()
	r.Source, r.Yes = spec.Source{File: specName, Spec: &wanted}, true
	p.configureRollout(ctx, &r.RolloutOptions)
	var warnings applyWarnings
	result, err := spec.Apply(ctx, p.admin(passwords), r, &warnings)
	err = classifyRefusal(p.state, wanted.WithDefaults().Groups[0], err)
	f.attempt, f.failure, f.retryAt = attempt, err, time.Now().Add(retryDelay)
	if err == nil {
		f.warnings = warnings.ofSpec
	}
	if err == nil && result.Changed {
		for _, text := range warnings.ofChange {
			p.events.Eventf(p.g.RedisGroup, nil, corev1.EventTypeWarning, "ApplyWarning", "Apply", "%.900s", text)
		}
		for _, text := range fleet.DescribeLevels(result.Levels) {
			p.events.Eventf(p.g.RedisGroup, nil, corev1.EventTypeNormal, "DurabilityChosen", "Apply", "%.900s", inResourceTerms([]string{text}))
		}
		p.started("Apply", "the change of the spec") // the state of this pass is now outdated
		return false, nil
	}
	return err == nil, err
}

// applyWarnings collects the warnings of an apply. Those of the spec recur with each apply, and so suit the status.
type applyWarnings struct {
	admin.Unattended
	ofSpec, ofChange []string
}

// Progress implements admin.UI.
func (w *applyWarnings) Progress(text string) {
	switch text, warns := strings.CutPrefix(text, "warning: "); {
	case !warns, strings.HasPrefix(text, "group "): // about an outdated file, or the engine, which the assessment covers
	case specPosition.MatchString(text):
		w.ofSpec = append(w.ofSpec, invalidSpec([]string{text}).Error())
	default:
		w.ofChange = append(w.ofChange, text)
	}
}
