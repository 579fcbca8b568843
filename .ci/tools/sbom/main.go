// Command sbom prints a CycloneDX software bill of materials with the modules that are linked into Go binaries. The
// output has no timestamp or serial number, so that it is reproducible.
//
//	sbom VERSION BINARY...
package main

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

// uPlot is the version of the chart library that the web UI embeds.
const uPlot = "1.6.32"

type document struct {
	Format      string `json:"bomFormat"`
	SpecVersion string `json:"specVersion"`
	Version     int    `json:"version"`
	Metadata    struct {
		Component component `json:"component"`
	} `json:"metadata"`
	Components []component `json:"components"`
}

type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	URL     string `json:"purl,omitempty"`
}

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: sbom VERSION BINARY...")
		os.Exit(64)
	}
	if err := run(os.Args[1], os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, "sbom:", err)
		os.Exit(1)
	}
}

func run(version string, binaries []string) error {
	var builds []*debug.BuildInfo
	for _, binary := range binaries {
		build, err := buildinfo.ReadFile(binary)
		if err != nil {
			return err
		}
		builds = append(builds, build)
	}
	bom := document{Format: "CycloneDX", SpecVersion: "1.6", Version: 1, Components: libraries(builds)}
	bom.Components = append(bom.Components, component{Type: "library", Name: "uplot", Version: uPlot, URL: "pkg:npm/uplot@" + uPlot})
	bom.Metadata.Component = component{Type: "application", Name: "redfleet", Version: version}
	out := json.NewEncoder(os.Stdout)
	out.SetIndent("", "  ")
	return out.Encode(bom)
}

// libraries returns each version of a module once, including the standard library, sorted by package URL.
func libraries(builds []*debug.BuildInfo) (all []component) {
	byURL := map[string]component{}
	add := func(name, version string) {
		url := "pkg:golang/" + name + "@" + strings.ReplaceAll(version, "+", "%2B")
		byURL[url] = component{Type: "library", Name: name, Version: version, URL: url}
	}
	for _, build := range builds {
		add("stdlib", strings.TrimPrefix(build.GoVersion, "go"))
		for _, module := range build.Deps {
			if module.Replace != nil {
				module = module.Replace
			}
			if !strings.HasPrefix(module.Path, ".") { // a directory of this repository
				add(module.Path, module.Version)
			}
		}
	}
	for _, url := range slices.Sorted(maps.Keys(byURL)) {
		all = append(all, byURL[url])
	}
	return all
}
