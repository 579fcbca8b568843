// Package config is the area for what operators write: spec and settings files, key files, the difference between
// specs, placement and revisions. Its packages may import every other area of internal.
package config
