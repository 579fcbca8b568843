#!/usr/bin/env bash
# Builds packages of this commit into dist/, or into $DIST, and prints their paths:
#
#   packaging/build.sh deb    redfleet_<version>-1_<arch>.deb
#   packaging/build.sh rpm    redfleet-<version>-1.<arch>.rpm
#   packaging/build.sh tar    redfleet_<version>_<os>_<arch>.tar.gz; GOOS=darwin selects macOS
#
# It accepts several formats. GOARCH selects the architecture.
# The build is reproducible: all timestamps come from the commit (SOURCE_DATE_EPOCH),
# no host paths are included, and Go's build ID depends only on the content.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

OS=${GOOS:-linux}
if [[ ! $* =~ ^((deb|rpm|tar) ?)+$ || $OS != linux && $* != tar ]]; then
  echo "usage: packaging/build.sh deb|rpm|tar...; deb and rpm are only for Linux" >&2
  exit 64
fi
DIST=${DIST:-dist}
VERSION=$(packaging/version.sh)
ARCH=${GOARCH:-$(go env GOHOSTARCH)}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
day=$(date --utc --date="@$SOURCE_DATE_EPOCH" +%F)
STAGE=$(mktemp -d)
trap 'rm -rf "$STAGE"' EXIT
export VERSION ARCH SOURCE_DATE_EPOCH STAGE
export LC_ALL=C.UTF-8 GOFLAGS=-trimpath CGO_ENABLED=0
unset GOOS GOARCH # the tools run on this host

main() {
  local format
  build "$OS" "$ARCH" "$STAGE/redfleet"
  pages
  manual
  go run ./packaging/conffiles "$STAGE/etc"
  changelogs
  copyright abridged >"$STAGE/copyright.Debian"
  copyright cat >"$STAGE/copyright"
  mkdir -p "$STAGE/out" "$DIST"
  for format; do
    if [[ $format == tar ]]; then tarball; else package "$format"; fi
  done
}

build() { # build OS ARCH FILE
  local vcs=false
  if git rev-parse --verify --quiet HEAD >/dev/null 2>&1; then vcs=true; fi
  GOOS=$1 GOARCH=$2 go build -buildvcs="$vcs" -ldflags "-s -w -X main.release=$VERSION" -o "$3" ./cmd/redfleet
}

# package builds a .deb or an .rpm, and replaces older ones for the same architecture.
package() {
  local name
  .ci/fetch/nfpm "$STAGE/nfpm"
  "$STAGE/nfpm" package --config packaging/nfpm.yaml --packager "$1" --target "$STAGE/out/" >"$STAGE/log" || {
    cat "$STAGE/log" >&2
    return 1
  }
  name=$(basename "$STAGE"/out/*)
  rm -f "$DIST"/redfleet[_-]*"${name##*-1}"
  mv "$STAGE/out/$name" "$DIST/"
  echo "$DIST/$name"
}

tarball() {
  local name=redfleet_${VERSION}_${OS}_$ARCH
  local dir=$STAGE/$name
  mkdir "$dir"
  cp -r "$STAGE"/{redfleet,man,completion,copyright,manual/*} "$dir"
  if [[ $OS == linux ]]; then
    mkdir "$dir/systemd"
    cp systemd/*.service packaging/{sysusers,tmpfiles}.conf internal/sys/kernel/*.conf "$dir/systemd"
  fi
  packaging/archive.sh "$dir" >"$DIST/$name.tar.gz"
  echo "$DIST/$name.tar.gz"
}

# manual copies the Markdown pages in the repository's layout. Links to source files become plain text.
manual() {
  local source
  source=$(find . -maxdepth 1 -type d -name '[a-z]*' ! -name docs -printf '%f\n' | paste -sd '|')
  mkdir "$STAGE/manual"
  cp -r README.md CHANGELOG.md docs "$STAGE/manual"
  find "$STAGE/manual" -name '*.go' -delete
  find "$STAGE/manual" -name '*.md' -exec sed -i -z -E \
    "s#\[([^][]*)\]\((\.\./)*(($source|\.ci)/[^)]*)\)#\1 (\`\3\` in the source)#g" {} +
  chmod -R a=rX,u+w "$STAGE/manual"
  find "$STAGE/manual" -exec touch --date="@$SOURCE_DATE_EPOCH" {} +
}

# pages generates the manual pages and shell completions.
pages() {
  local redfleet=$STAGE/redfleet shell
  if [[ $OS/$ARCH != "linux/$(go env GOHOSTARCH)" ]]; then
    redfleet=$STAGE/redfleet-here
    build linux "$(go env GOHOSTARCH)" "$redfleet"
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
copyright() { # copyright COMMAND, which prints a licence file
  echo "redfleet: https://github.com/redfleet/redfleet"
  echo
  if [[ -e LICENSE ]]; then
    cat LICENSE
  else
    echo "Copyright: the authors of redfleet. The project has not specified a licence yet."
  fi
  notice "$1" "Go's runtime and standard library" "$(go env GOROOT)"
  notice "$1" "$(grep -o 'github.com/leeoniya/uPlot (v.*)' coordinator/page/files/third_party/uplot.js)" packaging/licenses/uplot
  GOOS=$OS GOARCH=$ARCH go list -deps -f \
    '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/redfleet |
    sort -u | while read -r path version dir; do
    notice "$1" "$path $version" "$dir"
  done
}

notice() { # notice COMMAND WHAT DIR
  local print=$1 file found=no
  shift
  printf '\n%s\n%s\n\n' "--------------------------------------------------------------------------------" "In the binary: $1"
  for file in "$2"/LICENSE* "$2"/LICENCE* "$2"/COPYING* "$2"/NOTICE*; do
    if [[ -f $file ]]; then
      found=yes
      "$print" "$file"
    fi
  done
  [[ $found == yes ]] || {
    echo "$1 has no licence file in $2: add its location to packaging/build.sh" >&2
    exit 1
  }
}

# abridged prints a licence, or refers to /usr/share/common-licenses (Debian Policy 12.5).
abridged() {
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

main "$@"
