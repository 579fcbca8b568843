package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/fleet"
)

// laterChecks returns the preflight checks that can pass only once the host is set up, and the one that checkPorts
// replaces. join runs them later.
func laterChecks() []string {
	return []string{"config", "engine", "consul", "rights", "needrestart", "reachable"}
}

// stage uploads the host's packages and checks them. On a new node, it also runs preflight. It installs nothing.
func (r *run) stage(ctx context.Context, h *host) error {
	isNew := h.Has(specfile.RoleNode) && !h.facts.serving() && !h.moves()
	if len(h.plan.packages) == 0 && !isNew {
		return nil
	}
	if err := r.checkCache(h); err != nil {
		return err
	}
	var findings []preflight.Result
	err := r.step(h.Name, "run the preflight checks", func() (err error) {
		for _, p := range h.plan.packages {
			if err := h.upload(ctx, p.path, p.stagedName()); err != nil {
				return err
			}
		}
		staged := ""
		if own := h.plan.own(); own.name != "" {
			staged = own.stagedName()
			if _, err := h.run(ctx, nil, "check", staged, own.version, h.facts.installed[ownPackage]); err != nil {
				findings = []preflight.Result{{Name: own.path, Status: preflight.Error, Found: err.Error()}}
				return ctx.Err()
			}
		}
		if isNew {
			findings, err = r.preflight(ctx, h, staged)
		}
		return err
	})
	for _, result := range h.noteRedis(findings) {
		if strings.Contains(result.Do, "preflight --fix") {
			result.Do = "redfleet deploy --fix-kernel sets it and persists it across reboots"
			if r.request.FixKernel {
				continue
			}
		}
		text := strings.TrimSuffix(result.Name+": "+result.Found+"; "+result.Do, "; ")
		switch result.Status { //nolint:exhaustive // the others need no attention
		case preflight.Error:
			err = errors.Join(err, errors.New(text))
		case preflight.Warning:
			h.plan.notes = append(h.plan.notes, text)
		}
	}
	return err
}

// checkCache checks that the host can store its packages, and run preflight from one.
func (r *run) checkCache(h *host) error {
	const unpackedRatio = 5
	var need int64
	add := func(path string, times int64) {
		if info, err := os.Stat(path); err == nil {
			need += times * info.Size()
		}
	}
	for _, p := range h.plan.packages {
		add(p.path, unpackedRatio)
	}
	if h.plan.consul && !h.plan.sameConsul {
		add(r.binaries[h.facts.arch].path, 1)
	}
	switch {
	case need > h.facts.cacheFree:
		return fmt.Errorf("/var/cache has %d MB free, and the packages need %d MB; free some space", h.facts.cacheFree>>20, need>>20+1)
	case h.facts.noexec && h.plan.own().name != "" && h.Has(specfile.RoleNode) && !h.facts.serving():
		return errors.New("/var/cache is mounted noexec, so preflight cannot run before the installation; remount it with exec, " +
			"or install the redfleet package yourself")
	}
	return nil
}

func (r *run) preflight(ctx context.Context, h *host, staged string) ([]preflight.Result, error) {
	ignored := append(laterChecks(), r.hosts.IgnoreChecks...)
	// The host gets the ports that were chosen. Groups that are placed by label have no nodes yet.
	placed := func(g fleet.GroupSpec) bool { return g.Place != nil }
	named := fleet.Spec{Fleet: r.spec.Fleet, Groups: slices.DeleteFunc(slices.Clone(r.spec.Groups), placed)}
	text, err := specfile.SpecText(named)
	if err != nil {
		return nil, err
	}
	if len(named.Groups) == 0 {
		ignored = append(ignored, "spec") // it warns of a node without instances
	}
	if r.hasAdopted(h) { // they may still run under their old units, which join recognizes from the node's goal
		ignored = append(ignored, checkPorts, checkDistribution, checkOtherRedis)
	}
	args := slices.Concat([]string{staged, "--spec", setup.SpecFile, "--node", h.Name, "--address", h.Address},
		repeatFlag("--ignore", ignored))
	out, err := h.run(ctx, files{setup.SpecFile: {content: text}}.archive(), "preflight", args...)
	var doc preflight.Document
	if err == nil {
		err = json.Unmarshal([]byte(out), &doc)
	}
	return doc.Checks, err
}
