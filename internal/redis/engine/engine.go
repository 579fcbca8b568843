// Package engine inspects the Redis or Valkey installed on a host: its location, its version and
// the directives it accepts. It queries the binary itself, by running a temporary server on a Unix
// socket in a private directory.
package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/Masterminds/semver/v3"

	"github.com/redfleet/redfleet/internal/fleet"
)

// Errors that Find wraps, together with a remedy.
var (
	// ErrMissing means that the binary is not installed.
	ErrMissing = errors.New("the engine is not installed")
	// ErrTooOld means that the version is below 6.2 (hazard E1).
	ErrTooOld = errors.New("the engine is too old")
	// ErrOther means that the binary is not the requested engine.
	ErrOther = errors.New("the binary is not the requested engine")
)

// probeTimeout limits each run of the engine binary.
const probeTimeout = 5 * time.Second

// Engine is an installed engine. The zero value means no engine.
type Engine struct {
	// Name is fleet.EngineRedis or fleet.EngineValkey.
	Name string
	// Version is the engine's real version, not the Redis version that Valkey reports for old
	// clients (hazard E1).
	Version *semver.Version
	// Server is the absolute path of the binary.
	Server string
	// ModulesDir is searched for modules before the packages' directories. If empty, it is $REDFLEET_MODULES_DIR or
	// /opt/redfleet/modules.
	ModulesDir string
	// Modules has the arguments of each loadmodule line of a temporary server; see WithModules.
	Modules [][]string
	// RunAs, if set, is the user of a temporary server, who is also given its directory.
	RunAs *syscall.Credential
	// dataSettings has more lines for a temporary server; see WithDataSettings.
	dataSettings string
	// Model, if not nil, validates directives in place of the binary, as in a simulation.
	Model func(fleet.Directives) Verdict
	// ModelDefaults, if not nil, returns the default values of the Model.
	ModelDefaults func() (map[string]string, error)
	// ModelReads, if not nil, answers ReadsPayload for the Model.
	ModelReads func(modules []string, payload string) (bool, error)
}

// String returns the name and version, as in "redis 7.0.15".
func (e Engine) String() string { return e.Name + " " + e.Version.String() }

// ServerArgv returns the command line of a server with the given configuration file.
func (e Engine) ServerArgv(conf string) []string { return []string{e.Server, conf} }

// SentinelArgv returns the command line of a sentinel. It uses the server binary, so a node needs
// no other.
func (e Engine) SentinelArgv(conf string) []string { return []string{e.Server, conf, "--sentinel"} }

// Finder is the signature of Find.
type Finder func(ctx context.Context, name, path string) (Engine, error)

// Find locates the named engine at path, or in PATH if path is empty, and runs it with --version
// for at most 5 s. An error wraps ErrMissing, ErrTooOld or ErrOther, or explains why the binary
// could not be run.
func Find(ctx context.Context, name, path string) (Engine, error) {
	program := programOf(name)
	if program == "" {
		return Engine{}, fmt.Errorf("unknown engine %q: must be %s", name, strings.Join(fleet.Engines(), " or "))
	}
	server, err := locate(program, path)
	if err != nil {
		return Engine{}, err
	}
	product, version, err := queryVersion(ctx, server)
	if err != nil {
		return Engine{}, err
	}
	if product != name {
		return Engine{}, fmt.Errorf("%w: %s is %s %s, not %s; set the correct binary in agent.toml (%s_server), or set engine = %q in the spec", ErrOther, server, product, version, name, name, product)
	}
	e := Engine{Name: name, Version: version, Server: server}
	return e, e.supported()
}

// programOf returns the engine's binary name, which is also its Debian package name.
func programOf(name string) string {
	switch name {
	case fleet.EngineRedis:
		return "redis-server"
	case fleet.EngineValkey:
		return "valkey-server"
	default:
		return ""
	}
}

func locate(program, path string) (string, error) {
	where := "in PATH"
	if path == "" {
		path = program
	} else {
		where = "at " + path
	}
	found, err := exec.LookPath(path)
	if err != nil {
		return "", fmt.Errorf("%w: %s was not found %s; install it (apt-get install %s) or set its path in agent.toml: %w",
			ErrMissing, program, where, program, err)
	}
	return filepath.Abs(found)
}

// versionLine matches the output of --version, as in "Redis server v=7.0.15 sha=…" and "Valkey
// server v=8.1.1 sha=…". Valkey 7.2 omits its name: "Server v=7.2.5 sha=…".
var versionLine = regexp.MustCompile(`(?m)^(?:(Redis|Valkey) s|S)erver v=(\S+)`)

func queryVersion(ctx context.Context, server string) (product string, version *semver.Version, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, server, "--version")
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if ctx.Err() != nil {
		return "", nil, fmt.Errorf("%s --version timed out: %w", server, ctx.Err())
	}
	if err != nil {
		return "", nil, fmt.Errorf("%s --version failed: %w: %s", server, err, firstLine(out))
	}
	found := versionLine.FindSubmatch(out)
	if found == nil {
		return "", nil, fmt.Errorf("%w: %s is neither Redis nor Valkey; it reports %q", ErrOther, server, firstLine(out))
	}
	version, err = semver.NewVersion(string(found[2]))
	if err != nil {
		return "", nil, fmt.Errorf("%s reports an invalid version %q: %w", server, found[2], err)
	}
	return cmp.Or(strings.ToLower(string(found[1])), fleet.EngineValkey), version, nil
}

// supported returns an error if the version is too old (hazard E1).
func (e Engine) supported() error {
	v := e.Version
	if v.Major() > 6 || v.Major() == 6 && v.Minor() >= 2 {
		return nil
	}
	return fmt.Errorf("%w: %s is %s, but 6.2 or later is required: older versions lack sentinel-pass, so sentinels with a password "+
		"could not reach each other, and CLIENT PAUSE WRITE, so a switchover would lose writes; install a newer version", ErrTooOld, e.Server, e)
}

// firstLine returns the first line of out, truncated for an error message.
func firstLine(out []byte) string {
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if len(line) > 200 {
		line = line[:200] + "…"
	}
	return line
}

// Package returns the engine's package name in Debian and Ubuntu.
func Package(name string) string { return name + "-server" }

// DistributionUnits returns the units that Debian's engine packages start on installation and at
// each boot (hazard E2).
func DistributionUnits(name string) []string {
	return []string{name + "-server.service", name + "-sentinel.service"}
}
