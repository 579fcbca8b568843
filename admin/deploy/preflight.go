package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/admin/setup"
	"github.com/redfleet/redfleet/agent/preflight"
	"github.com/redfleet/redfleet/internal/config/specfile"
)

// laterChecks returns the preflight checks that can pass only once the host is set up. join runs them then.
func laterChecks() []string {
	return []string{"config", "engine", "consul", "rights", "overcommit", "hugepages", "somaxconn", "needrestart"}
}

// stage uploads the host's packages and checks them. On a new node, it also runs preflight. It installs nothing.
func (r *run) stage(ctx context.Context, h *host) error {
	isNew := h.Has(specfile.RoleNode) && !h.facts.serving()
	if len(h.plan.packages) == 0 && !isNew {
		return nil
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
	for _, c := range findings {
		text := strings.TrimSuffix(c.Name+": "+c.Found+"; "+c.Do, "; ")
		switch c.Status { //nolint:exhaustive // the others need no attention
		case preflight.Error:
			err = errors.Join(err, errors.New(text))
		case preflight.Warning:
			h.plan.notes = append(h.plan.notes, text)
		}
	}
	return err
}

func (r *run) preflight(ctx context.Context, h *host, staged string) ([]preflight.Result, error) {
	args := slices.Concat([]string{staged, "--spec", setup.SpecFile, "--node", h.Name, "--address", h.Address},
		repeatFlag("--ignore", append(laterChecks(), r.hosts.IgnoreChecks...)))
	for _, peer := range r.hosts.With(specfile.RoleNode) {
		if peer.Name != h.Name {
			args = append(args, "--peer", peer.Name+"="+peer.Address)
		}
	}
	out, err := h.run(ctx, files{setup.SpecFile: {content: r.specText}}.archive(), "preflight", args...)
	var doc preflight.Document
	if err == nil {
		err = json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &doc) // a login may print first
	}
	return doc.Checks, err
}
