package engine

// Package returns the engine's package name in Debian and Ubuntu.
func Package(name string) string { return name + "-server" }

// DistributionUnits returns the units that Debian's engine packages start on installation and at
// each boot (hazard E2).
func DistributionUnits(name string) []string {
	return []string{name + "-server.service", name + "-sentinel.service"}
}
