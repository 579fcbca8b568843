// Package debian tests the contents and reproducibility of the .deb. With real dpkg and systemd, it
// checks that each install, upgrade and removal explains its result, deletes no data and restarts
// no server (hazards M1, M2, E2). It also tests the apt repository, and the .rpm and dnf on Debian.
package debian
