#!/usr/bin/env bash
# Adds packages to an apt repository, which is created if necessary, then indexes and signs it:
#
#   SIGNING_KEY=ID packaging/apt-repository.sh DIR PACKAGE.deb...
#
# ID names a secret key in gpg's keyring. "none" leaves the repository unsigned, so that apt refuses it by default.
# Hosts use it with:  deb [signed-by=/etc/apt/keyrings/redfleet.gpg] URL stable main
set -euo pipefail
umask 022
export LC_ALL=C

if (($# < 2)) || [[ -z ${SIGNING_KEY:-} ]]; then
  echo "usage: SIGNING_KEY=ID|none packaging/apt-repository.sh DIR PACKAGE.deb..." >&2
  exit 64
fi
dir=$1 pool=$1/pool/main/r/redfleet suite=dists/stable
shift

for package; do
  # shellcheck disable=SC2016 # fields of dpkg-deb
  published=$pool/$(dpkg-deb --show --showformat='${Package}_${Version}_${Architecture}.deb' "$package")
  if [[ -e $published ]] && ! cmp --silent "$package" "$published"; then
    echo "$published exists with other contents. Hosts would not upgrade to it; release a new version." >&2
    exit 1
  fi
  install -D --mode=0644 "$package" "$published"
done

# apt ignores an index that is older than the one it has.
date=${SOURCE_DATE_EPOCH:-$(date +%s)}
if [[ -e $dir/$suite/Release ]]; then
  previous=$(date --date="$(sed -n 's/^Date: //p' "$dir/$suite/Release")" +%s)
  date=$((date > previous ? date : previous + 1))
fi

# The indexes are replaced only after they have been signed.
next=$(mktemp -d)
trap 'rm -rf "$next"' EXIT
for arch in amd64 arm64; do
  index=$next/stable/main/binary-$arch/Packages
  mkdir -p "${index%/*}"
  (cd "$dir" && apt-ftparchive --arch "$arch" packages pool) >"$next/unsorted"
  apt-sortpkgs "$next/unsorted" >"$index"
  gzip -9nk "$index"
done
options=()
for field in Origin=redfleet Label=redfleet Suite=stable Codename=stable Components=main "Architectures=amd64 arm64" \
  MD5=false SHA1=false "Date=$(date --utc --date="@$date" -R)"; do
  options+=(-o "APT::FTPArchive::Release::$field")
done
apt-ftparchive "${options[@]}" release "$next/stable" >"$next/Release"
mv "$next/Release" "$next/stable/"
if [[ $SIGNING_KEY != none ]]; then
  gpg --batch --local-user "$SIGNING_KEY" --digest-algo SHA512 --output "$next/stable/InRelease" \
    --clearsign "$next/stable/Release"
  gpg --batch --export-options export-minimal --export "$SIGNING_KEY" >"$dir/redfleet.gpg"
fi
mkdir -p "$dir/dists"
rm -rf "${dir:?}/$suite"
mv "$next/stable" "$dir/$suite"
