package main

import (
	"bytes"
	"context"
	"io"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/goleak"

	"github.com/redfleet/redfleet/admin"
	"github.com/redfleet/redfleet/cmd/redfleet/cli"
	"github.com/redfleet/redfleet/cmd/redfleet/cli/cmdutil"
	"github.com/redfleet/redfleet/internal/dcs/consul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul"
	"github.com/redfleet/redfleet/internal/dcs/devconsul/devconsultest"
	"github.com/redfleet/redfleet/internal/dcs/records"
	"github.com/redfleet/redfleet/internal/fleet"
	"github.com/redfleet/redfleet/internal/security/secret"
	"github.com/redfleet/redfleet/internal/sys/errtest"
)

// TestMain lets the lab run this test binary as redfleet, so that its daemons use the code under
// test and the race detector, if enabled.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "agent", "coordinator", "proxy", "devconsul", "drill":
			ctx, stop := signal.NotifyContext(context.Background(), stopSignals()...)
			code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
			stop()
			os.Exit(code)
		case "report": // reads stdin and the environment
			main()
		}
	}
	goleak.VerifyTestMain(m)
}

const (
	exitGood        = admin.ExitOK
	exitOther       = admin.ExitFailed
	exitPending     = admin.ExitPending
	exitCheckFailed = admin.ExitCheckFailed
	exitHalted      = admin.ExitHalted
	exitLocked      = admin.ExitLocked
	exitUnreachable = admin.ExitUnreachable
	exitUsage       = admin.ExitUsage
)

// run executes a command line whose prompts get no answer.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	return cli.Run(ctx, release, args, strings.NewReader(""), stdout, stderr)
}

func newRoot(stdout, stderr io.Writer) *cobra.Command {
	root, _ := cli.New(release, stdout, stderr)
	return root
}

func newApp() *cmdutil.App {
	_, app := cli.New(release, io.Discard, io.Discard)
	return app
}

// outcome is the result of running redfleet.
type outcome struct {
	code   int
	stdout string
	stderr string
}

func redfleet(t *testing.T, args ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	return redfleetContext(ctx, args...)
}

func redfleetContext(ctx context.Context, args ...string) outcome {
	var stdout, stderr bytes.Buffer
	code := run(ctx, args, &stdout, &stderr)
	return outcome{code, stdout.String(), stderr.String()}
}

// want checks the exit code and a substring of each output.
func (o outcome) want(t *testing.T, code int, stdout, stderr string) {
	t.Helper()
	if o.code != code || !strings.Contains(o.stdout, stdout) || !strings.Contains(o.stderr, stderr) {
		t.Errorf("exit code %d, want %d; want %q on stdout and %q on stderr\nstdout:\n%s\nstderr:\n%s",
			o.code, code, stdout, stderr, o.stdout, o.stderr)
	}
}

// site is fleet "shop" on an in-memory Consul, without daemons.
type site struct {
	t       *testing.T
	stand   *devconsultest.Server
	address string
	client  *consul.Client
	keyFile string
	key     secret.Key
	keys    fleet.Keys
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{t: t, stand: devconsultest.New(devconsul.Options{}), keys: fleet.KeysOf("shop")}
	server := httptest.NewServer(s.stand.Handler())
	s.address = strings.TrimPrefix(server.URL, "http://")
	var err error
	if s.client, err = consul.New(consul.Options{Address: s.address}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.client.Close(); s.stand.Close(); server.CloseClientConnections(); server.Close() })
	s.keyFile = filepath.Join(t.TempDir(), "fleet.key")
	if s.key, err = secret.GenerateKey(); err != nil {
		t.Fatal(err)
	}
	if err = s.key.WriteKey(s.keyFile); err != nil {
		t.Fatal(err)
	}
	return s
}

// run runs redfleet with the --consul, --fleet and --key flags that the command needs.
func (s *site) run(args ...string) outcome {
	s.t.Helper()
	args = append(args, "--consul", s.address)
	switch args[0] {
	case "apply":
		args = append(args, "--key", s.keyFile)
	case "credentials":
		args = append(args, "--key", s.keyFile, "--fleet", "shop")
	default:
		args = append(args, "--fleet", "shop")
	}
	return redfleet(s.t, args...)
}

func (s *site) put(key string, record any) {
	s.t.Helper()
	value, err := records.Encode(record)
	errtest.Must(s.t, err)
	if _, err := s.client.Txn(s.t.Context(), consul.Set(key, value)); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) spec() fleet.SpecRecord {
	s.t.Helper()
	entry, found, err := s.client.Get(s.t.Context(), s.keys.Spec())
	if err != nil || !found {
		s.t.Fatalf("no spec in Consul (%v)", err)
	}
	stored, err := records.SpecOf("shop", []consul.Entry{entry})
	errtest.Must(s.t, err)
	return stored.Record
}

func (s *site) records() fleet.State {
	s.t.Helper()
	state, err := records.LoadState(s.t.Context(), s.client, "shop", time.Now(), false)
	errtest.Must(s.t, err)
	return state
}

// raw returns all keys and values in Consul.
func (s *site) raw() string {
	s.t.Helper()
	entries, err := s.client.List(s.t.Context(), "")
	errtest.Must(s.t, err)
	var b strings.Builder
	for _, e := range entries {
		b.WriteString(e.Key + "=" + string(e.Value) + "\n")
	}
	return b.String()
}

// file writes a temporary file and returns its path.
func file(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	errtest.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

const shopSpec = `[fleet]
name = "shop"

[[group]]
name = "main"
nodes = ["n1", "n2", "n3"]
`
