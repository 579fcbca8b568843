package machine

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"
	"strings"
)

//go:embed image/consul.service
var consulUnit string

//go:embed image/engines.sh
var enginesScript string

//go:embed image/finish.sh
var finishScript string

// Engines selects the engines installed on a node. None starts automatically.
type Engines string

// The engine choices for a base image.
const (
	// SuiteEngines is the suite's Redis and, from trixie on, its Valkey.
	SuiteEngines Engines = ""
	// NoEngines is a fresh server with SSH, sudo and no engine. Its only apt source, /srv/apt, provides
	// SuiteEngines and Ansible offline. On bullseye, whose Redis is too old, it also has bookworm's
	// Redis to stand in for another source.
	NoEngines Engines = "none"
	// BackportsValkey is only Valkey, from the suite's backports.
	BackportsValkey Engines = "backports-valkey"
	// SidValkey is only Valkey, from sid.
	SidValkey Engines = "sid-valkey"
	// SidRedis is only Redis, from sid, with the newer C library that it requires.
	SidRedis Engines = "sid-redis"
	// BullseyeRedis is only Redis 6.0, from bullseye, which redfleet refuses.
	BullseyeRedis Engines = "bullseye-redis"
	// BookwormRedis is bookworm's Redis and C library, for use on bullseye.
	BookwormRedis Engines = "bookworm-redis"
)

func redisPackages() []string { return []string{"redis-server", "redis-sentinel", "redis-tools"} }

func valkeyPackages() []string { return []string{"valkey-server", "valkey-sentinel", "valkey-tools"} }

// recipe holds all inputs of a base image. Images with the same hash differ only by build date.
type recipe struct {
	suite    string
	engines  Engines
	packages []string
	consul   string // path of the binary
}

func newRecipe(o Options) recipe {
	packages := []string{
		"systemd", "systemd-sysv", "dbus", "iproute2", "nftables", "procps", "iputils-ping", "curl",
		"ca-certificates", "bind9-dnsutils",
	}
	if o.Engines == SuiteEngines {
		packages = append(packages, suiteEngines(o.Suite)...)
	}
	if o.Engines == NoEngines {
		packages = append(packages, "openssh-server", "sudo")
	}
	packages = append(packages, o.Packages...)
	slices.Sort(packages)
	return recipe{suite: o.Suite, engines: o.Engines, packages: slices.Compact(packages), consul: o.Consul}
}

// suiteEngines returns the suite's engine packages.
func suiteEngines(suite string) []string {
	if suite == "bullseye" || suite == "bookworm" { // no Valkey before trixie
		return redisPackages()
	}
	return slices.Concat(redisPackages(), valkeyPackages())
}

// added returns the packages to add after debootstrap and their source suites. SuiteEngines needs
// none.
func (r recipe) added() (from string, packages []string, err error) {
	switch r.engines {
	case SuiteEngines:
		return "", nil, nil
	case NoEngines:
		if r.suite == "bullseye" {
			return "bullseye bookworm", redisPackages(), nil
		}
		return r.suite, append(suiteEngines(r.suite), "ansible-core"), nil
	case BackportsValkey:
		return r.suite + "-backports", valkeyPackages(), nil
	case SidValkey:
		return "sid", valkeyPackages(), nil
	case SidRedis:
		return "sid", redisPackages(), nil
	case BullseyeRedis:
		return "bullseye", redisPackages(), nil
	case BookwormRedis:
		return "bookworm", redisPackages(), nil
	}
	return "", nil, fmt.Errorf("there is no recipe for nodes with engines %q", r.engines)
}

// name returns the image's directory name, base-<suite>-<hash of inputs>.
func (r recipe) name() (string, error) {
	from, added, err := r.added()
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	parts := []string{r.suite, strings.Join(r.packages, ","), consulUnit, finishScript}
	if from != "" {
		parts = append(parts, string(r.engines), from, strings.Join(added, ","), enginesScript)
	}
	for _, part := range parts {
		_, _ = fmt.Fprintf(sum, "%d:%s\n", len(part), part)
	}
	if err := addFile(sum, r.consul); err != nil {
		return "", fmt.Errorf("the Consul binary for the base image: %w", err)
	}
	return fmt.Sprintf("base-%s-%.12x", r.suite, sum.Sum(nil)), nil
}

func addFile(sum hash.Hash, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	_, err = io.Copy(sum, f)
	return err
}
