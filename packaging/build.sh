#!/usr/bin/env bash
# Builds a package of this commit into dist/:
#
#   packaging/build.sh deb    dist/redfleet_<version>-1_<arch>.deb
#   packaging/build.sh rpm    dist/redfleet-<version>-1.<arch>.rpm
#
# GOARCH selects the architecture. The build is reproducible: all timestamps come from
# the commit (SOURCE_DATE_EPOCH), no host paths are included, and Go's build ID
# depends only on the content.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

kind=${1:?usage: packaging/build.sh deb|rpm}
VERSION=$(packaging/version.sh)
ARCH=${GOARCH:-$(go env GOHOSTARCH)}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
day=$(date --utc --date="@$SOURCE_DATE_EPOCH" +%F)
STAGE=$(mktemp -d)
trap 'rm -rf "$STAGE"' EXIT
export VERSION ARCH SOURCE_DATE_EPOCH STAGE
export LC_ALL=C.UTF-8 GOFLAGS=''

main() {
  build
  pages
  GOARCH='' go run ./packaging/conffiles "$STAGE/etc"
  changelogs
  copyright >"$STAGE/copyright"
  .ci/nfpm "$STAGE/nfpm"
  mkdir "$STAGE/out"
  "$STAGE/nfpm" package --config packaging/nfpm.yaml --packager "$kind" --target "$STAGE/out/" >"$STAGE/log" || {
    cat "$STAGE/log" >&2
    return 1
  }
  keep
}

# keep moves the package to dist/, replacing older ones for the same architecture.
keep() {
  local name
  name=$(basename "$STAGE"/out/*)
  mkdir -p dist
  rm -f dist/redfleet[_-]*"${name##*-1}"
  mv "$STAGE/out/$name" dist/
  echo "dist/$name"
}

build() {
  local vcs=false
  if git rev-parse --verify --quiet HEAD >/dev/null 2>&1; then vcs=true; fi
  CGO_ENABLED=0 GOOS=linux GOARCH=$ARCH \
    go build -trimpath -buildvcs="$vcs" -ldflags "-s -w -X main.release=$VERSION" -o "$STAGE/redfleet" ./cmd/redfleet
}

# pages generates the manual pages and shell completions.
pages() {
  local redfleet=$STAGE/redfleet shell
  if [[ $ARCH != "$(go env GOHOSTARCH)" ]]; then
    redfleet=$STAGE/redfleet-here
    GOARCH='' CGO_ENABLED=0 go build -trimpath -o "$redfleet" ./cmd/redfleet
  fi
  "$redfleet" man "$STAGE/man" --date "$day"
  gzip -9n "$STAGE"/man/*.1
  mkdir "$STAGE/completion"
  for shell in bash zsh fish; do
    "$redfleet" completion "$shell" >"$STAGE/completion/redfleet.$shell"
  done
}

changelogs() {
  gzip -9nc CHANGELOG.md >"$STAGE/changelog.gz"
  gzip -9nc >"$STAGE/changelog.Debian.gz" <<END
redfleet ($VERSION-1) unstable; urgency=medium

  * Built from the upstream source. User-visible changes are listed in
    /usr/share/doc/redfleet/changelog.gz.

 -- The redfleet maintainers <redfleet@users.noreply.github.com>  $(date --utc --date="@$SOURCE_DATE_EPOCH" -R)
END
}

# copyright lists everything linked into the binary, with the required licence notices.
copyright() {
  echo "redfleet: https://github.com/redfleet/redfleet"
  echo
  if [[ -e LICENSE ]]; then
    cat LICENSE
  else
    echo "Copyright: the authors of redfleet. The project has not specified a licence yet."
  fi
  notice "Go's runtime and standard library" "$(go env GOROOT)"
  GOOS=linux GOARCH=$ARCH go list -deps -f \
    '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/redfleet |
    sort -u | while read -r path version dir; do
    notice "$path $version" "$dir"
  done
}

notice() { # notice WHAT DIR
  local file found=no
  printf '\n%s\n%s\n\n' "--------------------------------------------------------------------------------" "In the binary: $1"
  for file in "$2"/LICENSE* "$2"/LICENCE* "$2"/COPYING* "$2"/NOTICE*; do
    if [[ -f $file ]]; then
      found=yes
      text "$file"
    fi
  done
  [[ $found == yes ]] || {
    echo "$1 has no licence file in $2: add its location to packaging/build.sh" >&2
    exit 1
  }
}

# text prints a licence, or refers to /usr/share/common-licenses (Debian Policy 12.5).
text() {
  if grep -q 'TERMS AND CONDITIONS FOR USE, REPRODUCTION' "$1"; then
    echo "Apache License, Version 2.0: /usr/share/common-licenses/Apache-2.0, https://www.apache.org/licenses/LICENSE-2.0"
  elif grep -qi 'Mozilla Public License, \?version 2.0' "$1" && grep -q '^1\. Definitions' "$1"; then
    grep -i '^copyright' "$1" || true
    echo "Mozilla Public License, version 2.0: /usr/share/common-licenses/MPL-2.0, https://www.mozilla.org/MPL/2.0/"
    echo "The source of this module is available at the module path and version shown above."
  else
    cat "$1"
  fi
}

main
