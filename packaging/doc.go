// Package packaging contains the sources of a release: nfpm.yaml lists the files of the .deb and .rpm, scripts/ has
// their install scripts, build.sh builds them, and release.sh builds everything. It exports nothing.
package packaging
