package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/spec"
	"github.com/redfleet/redfleet/coordinator/adopt"
	"github.com/redfleet/redfleet/coordinator/operation/adoption"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/text"
)

// AdoptRequest is the request of [Adopt].
type AdoptRequest struct {
	Group         string   `arg:"group,optional"`
	All           bool     `flag:"all" help:"adopt every cluster and every master that a sentinel monitors"`
	MasterName    string   `flag:"master-name" help:"master <NAME> of the group, if the sentinels monitor several"`
	Server        string   `flag:"server" help:"<ADDRESS:PORT> of one of the group's servers, if there are several clusters"`
	PasswordFiles []string `flag:"password-file,file" help:"<FILE> with the group's current password; repeat for the sentinels' or, with --all, other groups'"`
	NoPassword    bool     `flag:"allow-no-password" help:"adopt servers that have no password, and leave them open until you close them"`
	DropLimits    []string `flag:"drop-unit-settings" help:"<NAMES> of the old units' settings that the move may drop, such as MemoryMax,IPAddressDeny"`
	ClientCert    string   `flag:"client-cert,file" help:"<FILE> with a client certificate for redfleet, if the instances require one"`
	ClientKey     string   `flag:"client-key,file" help:"<FILE> with its private key, unless the certificate file contains it"`
	SentinelPort  int      `flag:"sentinel-port" help:"first <PORT> for the new sentinels of groups with shared ones (default: the next after the shared port)"`
	LeaveShared   bool     `flag:"leave-shared" help:"remove an adopted group from the shared sentinels, once its clients use the new ones"`
	IgnoreClients bool     `flag:"ignore-clients" help:"with --leave-shared: continue even if clients are connected to the shared sentinels"`
	DryRun        bool     `flag:"dry-run" help:"show what was found and what would be done, without changing anything"`
	admin.FleetCreation
	admin.Confirmation
	admin.Waiting `timeout.default:"10m"`
}

// Prompts reports whether the request needs an answer.
func (r AdoptRequest) Prompts() bool { return !r.Yes && !r.DryRun }

// AdoptResult has one document set: for a group, for All, or for LeaveShared.
type AdoptResult struct {
	Fleet   string
	Finding *adopt.Finding
	Survey  *adopt.Survey
	Shared  *SharedSentinels
	// Submitted is true if the coordinator was given the work.
	Submitted bool
}

// MarshalJSON encodes the document that is set.
func (r AdoptResult) MarshalJSON() ([]byte, error) {
	return admin.MarshalFirst(r.Finding, r.Survey, r.Shared)
}

func (r AdoptRequest) check() error {
	_, err := netip.ParseAddrPort(r.Server)
	switch {
	case r.All && r.Group+r.MasterName != "":
		return admin.Usagef("--all adopts every master under its own name; omit GROUP and --master-name")
	case !r.All && r.Group == "":
		return admin.Usagef("GROUP is missing; usage: redfleet adopt GROUP [flags]")
	case r.Server != "" && (r.All || r.LeaveShared):
		return admin.Usagef("--server selects a single group to adopt; it cannot be combined with --all or --leave-shared")
	case r.Server != "" && err != nil:
		return admin.Usagef("--server is %q; use the address and port of a server, such as 10.0.0.11:7000", r.Server)
	case r.LeaveShared && (len(r.PasswordFiles) > 0 || r.MasterName != "" || r.SentinelPort != 0):
		return admin.Usagef("--leave-shared is a separate step after adoption; " +
			"it cannot be combined with --password-file, --master-name or --sentinel-port")
	case r.ClientKey != "" && r.ClientCert == "":
		return admin.Usagef("--client-key requires --client-cert")
	case r.IgnoreClients && !r.LeaveShared:
		return admin.Usagef("--ignore-clients requires --leave-shared")
	case r.SentinelPort < 0 || r.SentinelPort > 65535:
		return admin.Usagef("--sentinel-port is %d; use a valid port, such as 26400", r.SentinelPort)
	case !r.DryRun && !r.LeaveShared && len(r.PasswordFiles) == 0 && !r.NoPassword:
		return admin.Usagef("--password-file is missing: the group keeps its password, " +
			"which is stored encrypted with the fleet key; " +
			"for a preview, use --dry-run; for servers without a password, use --allow-no-password")
	}
	return r.Validate()
}

// adopter is one run of Adopt.
type adopter struct {
	AdoptRequest
	*admin.Editor
	result AdoptResult
	// key and passwords are set by readPasswords. passwords is keyed by digest.
	key       secret.Key
	passwords map[string]givenPassword
	// clientChain and clientKey are set by readClient.
	clientChain, clientKey string
}

type givenPassword struct {
	file     string
	password secret.Password
}

// Adopt takes over running deployments without restarting them.
func Adopt(ctx context.Context, c *admin.Client, r AdoptRequest, ui admin.UI) (_ *AdoptResult, err error) {
	s := c.Begin("adopt", ui)
	defer s.End(&err)
	s.DryRun = r.DryRun
	a := &adopter{AdoptRequest: r, passwords: map[string]givenPassword{}}
	if a.Editor, err = s.EditAfter(ctx, r.check()); err != nil {
		return nil, err
	}
	a.result.Fleet = s.Fleet
	if r.LeaveShared {
		shared, err := sharedSentinels(s.Fleet, a.Records, r.Group)
		if err != nil {
			return nil, err
		}
		a.result.Shared = &shared
		return &a.result, a.leaveShared(ctx, shared)
	}
	digests, err := a.readPasswords(ctx)
	if err = cmp.Or(err, a.readClient()); err != nil {
		return nil, err
	}
	found, err := a.find(digests)
	refused := refusedAdoption(found, r.All)
	if r.All && r.DryRun {
		refused = refusedInSurvey(found)
	}
	found = slices.DeleteFunc(slices.Clone(found), func(f adopt.Finding) bool { return len(f.Refused) > 0 })
	if err == nil && !r.DryRun && len(found) > 0 {
		err = a.adopt(ctx, found)
	}
	return &a.result, errors.Join(err, refused)
}

func (a *adopter) readPasswords(ctx context.Context) (digests []string, err error) {
	if len(a.PasswordFiles) > 0 || a.ClientCert != "" {
		if a.key, err = a.Session.SealingKey(ctx, a.Records); err != nil {
			return nil, err
		}
	}
	for _, file := range a.PasswordFiles {
		var p givenPassword
		if p.password, err = a.Session.Files.Password(file); err != nil {
			return nil, err
		}
		if p.file, err = filepath.Abs(file); err != nil {
			return nil, err
		}
		digest := a.key.Digest(p.password)
		digests, a.passwords[digest] = append(digests, digest), p
	}
	return digests, nil
}

// find evaluates the requested groups and shows the findings.
func (a *adopter) find(digests []string) ([]adopt.Finding, error) {
	ask := adopt.Ask{Fleet: a.Session.Fleet, Group: a.Group, MasterName: a.MasterName, SentinelPort: a.SentinelPort, Passwords: digests,
		AllowNoPassword: a.NoPassword, DropLimits: strings.Split(strings.Join(a.DropLimits, ","), ",")}
	if at, err := netip.ParseAddrPort(a.Server); err == nil {
		ask.Server = fleet.Addr{Host: fleet.Host(at.Addr().String()), Port: int(at.Port())}
	}
	if !a.All {
		f := adopt.Find(a.Records, ask)
		a.addClient(&f)
		a.requirePasswords(&f)
		f.Spec.Password.File, a.result.Finding = a.passwords[f.Password].file, &f
		return []adopt.Finding{f}, a.Session.UI.Show(a.result)
	}
	survey := adopt.All(a.Records, ask)
	for i, f := range survey.Groups {
		survey.Groups[i].Spec.Password.File = a.passwords[f.Password].file
		a.addClient(&survey.Groups[i])
		a.requirePasswords(&survey.Groups[i])
	}
	a.result.Survey = &survey
	err := a.Session.UI.Show(a.result)
	if err == nil && len(survey.Groups)+len(survey.Adopted) == 0 {
		err = errors.New("no agent reports a cluster instance or a sentinel that monitors a master; install and join redfleet on every " +
			"node: the agents scan the units named redis*, valkey* and sentinel* every 30 s")
	}
	return survey.Groups, err
}

func (a *adopter) adopt(ctx context.Context, found []adopt.Finding) error {
	if err := a.CheckCreation(ctx, a.FleetCreation); err != nil {
		return err
	}
	question := "Adopt this group?"
	if a.All {
		question = fmt.Sprintf("Adopt %s?", text.Count(len(found), "group"))
	}
	if err := a.Session.Confirm(ctx, a.Yes, question); err != nil {
		return err
	}
	operations, err := a.addGroups(ctx, found)
	if err != nil {
		return err
	}
	return a.await(ctx, operations)
}

// addGroups adds the groups to the spec with their adoption operations, in batches that fit a
// transaction.
func (a *adopter) addGroups(ctx context.Context, found []adopt.Finding) (asked []fleet.Operation, err error) {
	for some := range slices.Chunk(found, spec.GroupsPerRequest) {
		if len(asked) > 0 {
			if err := a.Reload(ctx); err != nil {
				return asked, err
			}
		}
		rec := a.Records.Spec
		var operations []fleet.Operation
		for _, f := range some {
			sealed, err := a.encryptPassword(f)
			if err != nil {
				return asked, err
			}
			next := adopt.Record(rec, a.Session.Fleet, f, sealed)
			op := adoption.New(ulid.Make().String(), a.Session.Caller.Name, time.Now(), f.Group)
			if f.Adoption.TLS != nil {
				op.Certify.Client = f.Adoption.TLS.Client
			}
			if f.SentinelPassword != "" {
				op.Rotation.Sealed, err = secret.Encrypt(a.key.Recipient(), a.passwords[f.SentinelPassword].password)
				if err != nil {
					return asked, err
				}
			}
			rec, operations = &next, append(operations, op)
		}
		if err := a.Write(ctx, *rec, operations...); err != nil {
			return asked, err
		}
		asked = append(asked, operations...)
	}
	return asked, nil
}

// encryptPassword returns the group's password for the spec's record, or "" for an open group, whose password is generated.
func (a *adopter) encryptPassword(f adopt.Finding) (string, error) {
	if f.Spec.OpensDefault() {
		return "", nil
	}
	return secret.Encrypt(a.key.Recipient(), a.passwords[f.Password].password)
}

// requirePasswords refuses a group whose passwords were not given. Find checks only those that were.
func (a *adopter) requirePasswords(f *adopt.Finding) {
	if !a.DryRun && len(a.PasswordFiles) == 0 && f.Password+f.SentinelPassword != "" {
		f.Refused = append(f.Refused, "it has a password; pass it with --password-file")
	}
}

// refusedInSurvey names the refused groups of a dry run, whose findings already give the reasons.
func refusedInSurvey(found []adopt.Finding) error {
	var refused []string
	for _, f := range found {
		if len(f.Refused) > 0 {
			refused = append(refused, f.Group)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	return fmt.Errorf("%s cannot be adopted, for the reasons shown: %s",
		text.Count(len(refused), "group"), text.List(refused))
}

func refusedAdoption(found []adopt.Finding, all bool) error {
	var errs []error
	for _, f := range found {
		switch {
		case len(f.Refused) == 0:
		case all:
			errs = append(errs, fmt.Errorf("group %s cannot be adopted and was skipped:\n  %s", f.Group, strings.Join(f.Refused, "\n  ")))
		default:
			errs = append(errs, fmt.Errorf("group %s cannot be adopted; nothing was changed:\n  %s", f.Group, strings.Join(f.Refused, "\n  ")))
		}
	}
	return errors.Join(errs...)
}
