package deploy

import (
	"crypto/sha256"
	"debug/elf"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/redfleet/redfleet/internal/fleet"
)

// ownPackage is the only package that deploy upgrades.
const ownPackage = "redfleet"

// packageFile is a local package. Its fields come from the file name, so that no package tools are needed here.
type packageFile struct{ path, name, version, arch, format string }

var (
	debName = regexp.MustCompile(`^([a-z0-9][a-z0-9+.-]*)_([\w.+~:%-]+)_([a-z0-9]+)\.(deb)$`)
	rpmName = regexp.MustCompile(`^([\w+.-]+)-([\w.+~^]+-[\w.+~^]+)\.(\w+)\.(rpm)$`)
)

func parsePackage(path string) (packageFile, error) {
	for _, form := range []*regexp.Regexp{debName, rpmName} {
		if m := form.FindStringSubmatch(filepath.Base(path)); m != nil {
			version, err := url.PathUnescape(m[2]) // apt escapes an epoch's colon
			return packageFile{path, m[1], version, goArch(m[3]), m[4]}, err
		}
	}
	return packageFile{}, fmt.Errorf("%s is not named like a package; keep its original name, NAME_VERSION_ARCH.deb or NAME-VERSION-RELEASE.ARCH.rpm", path)
}

// stagedName is the file's name on a host.
func (p packageFile) stagedName() string { return p.name + "." + p.format }

// engine returns the engine that the package belongs to, or "".
func (p packageFile) engine() string {
	if name, _, _ := strings.Cut(p.name, "-"); slices.Contains(fleet.Engines(), name) {
		return name
	}
	return ""
}

// expand returns the files that a pattern matches, and fails if there are none.
func expand(pattern string) ([]string, error) {
	if _, err := os.Stat(pattern); err == nil {
		return []string{pattern}, nil
	}
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		return nil, fmt.Errorf("no file matches %s", pattern)
	}
	return paths, nil
}

// findPackages lists the files that the patterns match. It rejects two versions of one package.
func findPackages(patterns []string) (found []packageFile, _ error) {
	for _, pattern := range patterns {
		paths, err := expand(pattern)
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			p, err := parsePackage(path)
			if err != nil {
				return nil, err
			}
			i := slices.IndexFunc(found, func(o packageFile) bool { return o.name == p.name && o.arch == p.arch && o.format == p.format })
			switch {
			case i < 0:
				found = append(found, p)
			case found[i].version != p.version:
				return nil, fmt.Errorf("%s and %s are two versions of %s; list only one", found[i].path, path, p.name)
			}
		}
	}
	return found, nil
}

// consulBinary is a local Consul binary and its SHA-256.
type consulBinary struct{ path, sum string }

// findConsul returns the binaries that the pattern matches, by architecture.
func findConsul(pattern string) (map[string]consulBinary, error) {
	found := map[string]consulBinary{}
	paths, err := expand(pattern)
	for _, path := range paths {
		arch, sum, err := inspectBinary(path)
		if err != nil {
			return nil, err
		}
		if other, taken := found[arch]; taken {
			return nil, fmt.Errorf("%s and %s are both for %s; name only one", other.path, path, arch)
		}
		found[arch] = consulBinary{path, sum}
	}
	return found, err
}

func inspectBinary(path string) (arch, sum string, _ error) {
	f, err := os.Open(path) //nolint:gosec // named in hosts.toml
	if err != nil {
		return "", "", err
	}
	defer func() { _ = f.Close() }()
	binary, err := elf.NewFile(f)
	if err != nil {
		return "", "", fmt.Errorf("%s is not a Linux executable; download Consul for Linux, and unpack the archive", path)
	}
	digest := sha256.New()
	_, err = io.Copy(digest, f)
	return goArch(strings.ToLower(strings.TrimPrefix(binary.Machine.String(), "EM_"))), fmt.Sprintf("%x", digest.Sum(nil)), err
}
