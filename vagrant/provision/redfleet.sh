#!/usr/bin/env bash
# Installs the package on a lab machine. Safe to rerun: an upgrade restarts the
# agent, but never Redis.
set -euo pipefail

dpkg --install /home/vagrant/lab/redfleet.deb
