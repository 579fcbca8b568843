#!/usr/bin/env bash
# Builds a release of this commit into dist/release; see docs/development/releasing.md.
#
#   SIGNING_KEY     the gpg key that signs the apt repository and the checksums, or "none"
#   PREVIOUS_APT    a copy of the published apt repository, whose versions are kept
#   IMAGE           the name of the container image
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
umask 022

refuse() {
  echo "make release: $1" >&2
  exit 1
}

[[ -n ${SIGNING_KEY:-} ]] ||
  refuse "set SIGNING_KEY to the ID of a gpg key, or to none for an unsigned trial build"
[[ -z ${PREVIOUS_APT:-} || -d $PREVIOUS_APT/pool ]] || refuse "PREVIOUS_APT=$PREVIOUS_APT is not an apt repository"
.ci/install release
apt='apt-unsigned'
if [[ $SIGNING_KEY != none ]]; then
  apt=apt
  gpg --batch --list-secret-keys "$SIGNING_KEY" >/dev/null || refuse "gpg has no secret key $SIGNING_KEY"
fi

VERSION=$(packaging/version.sh)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
mkdir -p dist
temp=$(mktemp -d "$PWD/dist/.release.XXXXXX")
trap 'rm -rf "$temp"' EXIT
DIST=$temp/release
export VERSION SOURCE_DATE_EPOCH DIST SIGNING_KEY LC_ALL=C.UTF-8

for arch in amd64 arm64; do
  GOOS=linux GOARCH=$arch packaging/build.sh deb rpm tar >/dev/null
  GOOS=darwin GOARCH=$arch packaging/build.sh tar >/dev/null
done

make --silent image ARCHS='amd64 arm64' IMAGE="${IMAGE:-localhost/redfleet:${VERSION//[+~]/-}}"
mv dist/redfleet-image.tar "$DIST/redfleet-image_$VERSION.tar"

# This is the format of helm package, which records the current time.
cp -rL kubernetes/chart "$temp/redfleet"
sed -i "s/^version: .*/version: ${VERSION//\~/-}\nappVersion: \"$VERSION\"/" "$temp/redfleet/Chart.yaml"
packaging/archive.sh "$temp/redfleet" >"$DIST/redfleet-${VERSION//\~/-}.tgz"

for tarball in "$DIST"/*.tar.gz; do
  tar --extract --file="$tarball" --directory="$temp" "$(basename "$tarball" .tar.gz)/redfleet"
done
go -C .ci/tools run ./sbom "$VERSION" "$temp"/redfleet_*/redfleet "$PWD"/bin/image/{amd64,arm64}/redfleet-operator \
  >"$DIST/redfleet_$VERSION.cdx.json"

(cd "$DIST" && sha256sum redfleet* >SHA256SUMS)
if [[ $SIGNING_KEY != none ]]; then
  gpg --batch --local-user "$SIGNING_KEY" --armor --detach-sign "$DIST/SHA256SUMS"
fi
if [[ -n ${PREVIOUS_APT:-} ]]; then cp -r "$PREVIOUS_APT/." "$DIST/$apt"; fi
packaging/apt-repository.sh "$DIST/$apt" "$DIST"/*.deb

rm -rf dist/release
mv "$DIST" dist/release
ls -d dist/release/*
