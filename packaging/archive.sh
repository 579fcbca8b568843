#!/usr/bin/env bash
# Writes a directory to stdout as a .tar.gz that depends only on its contents and SOURCE_DATE_EPOCH.
set -euo pipefail

LC_ALL=C tar --create --format=ustar --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner \
  --mode=a=rX,u+w --directory="$(dirname "$1")" "$(basename "$1")" | gzip -n
