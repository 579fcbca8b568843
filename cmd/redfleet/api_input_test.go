package main

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/redfleet/redfleet/cmd/redfleet/cli/daemon"
	"github.com/redfleet/redfleet/coordinator/operation"
	"github.com/redfleet/redfleet/internal/config/specfile"
	"github.com/redfleet/redfleet/internal/dcs/consul/consultest"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/sys/errtest"
	"github.com/redfleet/redfleet/internal/sys/waittest"
)

// serveAPI serves the API of the site's fleet, and returns its address.
func (s *site) serveAPI() string {
	s.t.Helper()
	address := consultest.FreeAddr(s.t)
	log, _ := test.NewNullLogger()
	services, err := daemon.StartServices(s.t.Context(), newApp(), specfile.CoordinatorConfig{Fleet: "shop", Name: "c1", KeyFile: s.keyFile, HTTP: address, Metrics: specfile.Off,
		Consul: specfile.ConsulConfig{Address: s.address}}, log)
	errtest.Must(s.t, err)
	s.t.Cleanup(services.Stop)
	waittest.NoError(s.t, waittest.Limit, func() error {
		got := redfleet(s.t, "operations", "--api", address)
		if got.code != exitUnreachable {
			return nil
		}
		return errors.New(got.stderr)
	})
	return address
}

// TestPasswordFilesThroughTheAPI runs each command directly and through a coordinator.
func TestPasswordFilesThroughTheAPI(t *testing.T) {
	t.Parallel()
	for _, via := range []string{"consul", "api"} {
		t.Run(via, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			run := func(args ...string) outcome {
				return redfleet(t, append(args, "--consul", s.address, "--fleet", "shop", "--key", s.keyFile)...)
			}
			if via == "api" {
				address := s.serveAPI()
				run = func(args ...string) outcome {
					return redfleet(t, append(args, "--api", address, "--key", s.keyFile)...)
				}
			}
			groupFile, userFile := file(t, "group.pass", "the-password-of-the-group\n"), file(t, "user.pass", "the-password-of-the-user\r\n")
			spec := func(port int, userFile string) string {
				return file(t, "spec.toml", shopSpec+fmt.Sprintf("port = %d\npassword = { file = %q }\n"+
					"user = [{ name = \"app\", commands = [\"+get\"], keys = [\"~*\"], password = { file = %q } }]\n", port, groupFile, userFile))
			}
			wantSealed := func(port int) {
				t.Helper()
				rec := s.spec()
				password, err := s.key.Decrypt(rec.Passwords[fleet.UserPassword("main", "app")], "")
				if err != nil || password.Reveal() != "the-password-of-the-user" || rec.Spec.Groups[0].Port != port {
					t.Fatalf("port %d, want %d; the user's password: %v", rec.Spec.Groups[0].Port, port, err)
				}
			}
			run("apply", spec(7001, userFile), "--yes").want(t, exitGood, "applied", "")
			wantSealed(7001)
			run("apply", file(t, "a.plan", run("plan", spec(7002, userFile), "-o", "json").stdout)).want(t, exitGood, "applied", "")
			wantSealed(7002)
			run("spec", "revert", "--yes").want(t, exitGood, "applied", "")
			wantSealed(7001)
			run("spec", "revert", "2", "--yes").want(t, exitGood, "applied", "")
			wantSealed(7002)

			run("plan", spec(7002, userFile+".gone")).want(t, exitOther, "", "user.pass.gone: no such file")
			run("plan", spec(7002, file(t, "two", "two\nlines\n"))).want(t, exitOther, "", "more than one line")
			if err := os.Chmod(userFile, 0o644); err != nil { //nolint:gosec // that is the mistake under test
				t.Fatal(err)
			}
			run("plan", spec(7002, userFile)).want(t, exitOther, "", "chmod 600")
		})
	}
}

// TestAnOutdatedFileIsReported checks that plan and apply warn if the file undoes a removal.
func TestAnOutdatedFileIsReported(t *testing.T) {
	t.Parallel()
	s, spec := newSite(t), moreGroups(t, "shop")
	s.run("apply", spec).want(t, exitGood, "applied", "")
	s.run("group", "remove", "b", "--yes").want(t, exitGood, "", "")
	for _, r := range decoded[operation.List](t, s.run("operations", "-o", "json").stdout).Operations {
		s.put(s.keys.Operation(r.ID), fleet.Operation{Format: fleet.Format, ID: r.ID, Kind: r.Kind, Phase: fleet.OperationDone})
	}
	const warning = "group b: this spec undoes redfleet group remove (revision 2"
	s.run("plan", spec, "-o", "json").want(t, exitGood, warning, warning)
	s.run("apply", spec).want(t, exitGood, "applied", warning)
}
