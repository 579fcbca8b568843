// Package packaging contains the sources of the .deb and .rpm: nfpm.yaml lists the files, build.sh
// builds the packages, and scripts/ has the maintainer scripts. It exports nothing; its tests
// verify the built packages.
package packaging
