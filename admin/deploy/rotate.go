package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/admin/param"
	"github.com/redfleet/redfleet/admin/security"
	"github.com/redfleet/redfleet/internal/escape"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/pki"
)

// rotation returns the steps of --rotate-secrets. Each follows a complete deployment, which distributes what the step before
// has changed in the directory. So all hosts accept a new key or CA before it is used, and an interrupted rotation can
// start again.
func rotation() []func(*run, context.Context) error {
	return []func(*run, context.Context) error{(*run).addKeys, (*run).useNewKeys, (*run).dropOldKeys, (*run).revokeTokens, (*run).rotatePasswords}
}

const rotationQuestion = "The fleet key, Consul's credentials and the groups' passwords will be replaced. Consul and redfleet's daemons " +
	"will restart several times, which disconnects the TLS clients of proxies. Applications get 24 hours to switch passwords. Continue?"

func (r *run) addKeys(ctx context.Context) (err error) {
	if slices.ContainsFunc(r.all, func(h *host) bool { return h.plan.manual }) {
		return errors.New("deploy does not manage the keys of all hosts; follow \"Rotate the fleet key\" in the manual instead")
	}
	if len(r.key.Recipients()) == 1 {
		if r.key, err = r.key.Renewed(); err != nil {
			return err
		}
		r.setSecret(filepath.Base(r.KeyFile()), r.key.ForFleet(r.Fleet).FileContent())
	}
	if !r.managesConsul() {
		return r.saveSecrets()
	}
	if err := r.addCA(r.secrets[caCertificate]); err != nil {
		return err
	}
	return r.replaceGossipKey(ctx) // also saves the others
}

// useNewKeys encrypts the secrets with the new fleet key, and deletes the hosts' certificates so that the new CA signs others.
func (r *run) useNewKeys(ctx context.Context) error {
	client, err := r.admin()
	if err != nil {
		return err
	}
	request := param.Defaults[security.KeyRotateRequest]()
	request.Yes, request.Waiting = true, admin.Waiting{Wait: true, Timeout: r.request.Timeout}
	if _, err = security.KeyRotate(ctx, client, request, r.ui); err != nil || !r.managesConsul() {
		return err
	}
	for _, h := range r.all {
		err = errors.Join(err, os.RemoveAll(r.secretPath("consul/"+h.Name)))
	}
	operator, signing := pki.NewConsulCertificate(r.secrets[caSecret], "operator", "", time.Now())
	if err = errors.Join(err, signing); err != nil {
		return err
	}
	r.setSecret(operatorSecret, operator)
	return r.saveSecrets()
}

func (r *run) dropOldKeys(ctx context.Context) error {
	client, err := r.admin()
	if err != nil {
		return err
	}
	stamp := time.Now().UTC().Format("20060102T150405")
	newKey, oldKey := r.KeyFile()+".new-"+stamp, r.KeyFile()+".until-"+stamp
	if _, err := security.KeyDrop(ctx, client, security.KeyFileRequest{File: newKey}, r.ui); err != nil {
		return err
	}
	if err := os.Link(r.KeyFile(), oldKey); err != nil {
		return err
	}
	r.result.Notes = append(r.result.Notes, "keep "+oldKey+", because only it decrypts earlier backups")
	if err := os.Rename(newKey, r.KeyFile()); err != nil || !r.managesConsul() {
		return err
	}
	r.setSecret(caCertificate, certificateOf(r.secrets[caSecret]))
	return r.saveSecrets()
}

// revokeTokens deletes all tokens that deploy has created. Instances keep running until their hosts have new ones.
func (r *run) revokeTokens(ctx context.Context) error {
	if !r.usesTokens() {
		return nil
	}
	policies, err := r.policies(ctx)
	if err != nil {
		return err
	}
	for _, p := range policies {
		if err := errors.Join(os.Remove(r.TokenFile(p.Title())), r.entry.consul.Revoke(ctx, p.Name())); err != nil {
			return err
		}
	}
	if !r.managesConsul() {
		return nil
	}
	if err := r.bootstrap(ctx, r.entry); err != nil {
		return err
	}
	return poll(ctx, consulTimeout, func() error { return r.entry.consul.RevokeOtherBootstrapTokens(ctx) })
}

// rotatePasswords starts the rotation of each password and issuer. What needs the operator becomes a note.
func (r *run) rotatePasswords(ctx context.Context) error {
	client, err := r.admin()
	if err != nil {
		return err
	}
	note := func(format string, args ...any) {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf(format, args...))
	}
	for _, g := range r.spec.Groups {
		for _, user := range append([]fleet.UserSpec{{Password: g.Password}}, g.Users...) {
			request := param.Defaults[security.CredentialsRotateRequest]()
			request.Group, request.User, request.Yes, request.Wait = g.Name, user.Name, true, true
			args := strings.TrimSuffix(g.Name+" --user "+user.Name, " --user ")
			client.Caller.Args = strings.Fields(args)
			if user.Certificate {
				continue
			} else if user.Password.File != "" {
				note("put a new password into %s, and run: redfleet credentials rotate %s --password-file %s",
					user.Password.File, args, escape.Shell(user.Password.File))
			} else if _, err := security.CredentialsRotate(ctx, client, request, r.ui); err != nil {
				note("redfleet credentials rotate %s failed: %v", args, err)
			} else {
				note("within 24 hours, give the applications the password from redfleet credentials show %s; then run: redfleet credentials finish %[1]s", args)
			}
		}
		if request := param.Defaults[security.TLSNewIssuerRequest](); g.TLS == fleet.TLSOn {
			request.Group, request.Yes, client.Caller.Args = g.Name, r.request.Yes, []string{g.Name}
			if _, err := security.TLSNewIssuer(ctx, client, request, r.ui); err != nil {
				note("redfleet tls new-issuer %s failed: %v", g.Name, err)
			}
		}
	}
	for _, g := range r.unlistedGroups() {
		note("group %s is not in the spec file, so its passwords were not replaced; see redfleet credentials rotate", g.Name)
	}
	note("replace these yourself: people's Consul tokens, the fleet CA (redfleet tls use-ca), and the coordinators' backup and webhook credentials")
	return ctx.Err()
}
