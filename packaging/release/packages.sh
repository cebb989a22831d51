#!/bin/bash
# Builds a deb and an rpm from the files that `make install` installs. Run it through make. With the argument "version",
# it only prints the package version.
#
#   OUT=out/packages   The output directory.
#   VERSION=...        The program version. 0.1.0-dev+gCOMMIT becomes 0.1.0~dev.TIME+gCOMMIT in a package, which dpkg and
#                      rpm sort by commit time and before 0.1.0.
#
# The build is reproducible: the same commit, VERSION and Go version produce the same bytes. Nothing here may depend on
# the working directory, the user's settings or the clock.
set -euo pipefail
umask 022
export LC_ALL=C
cd "$(dirname "$0")/../.."
export VERSION=${VERSION:?run it through make}

PACKAGE_VERSION=${VERSION%%+*}
PACKAGE_VERSION=${PACKAGE_VERSION/-/\~}
if time=$(git log -1 --format=%ct 2>/dev/null); then
	export SOURCE_DATE_EPOCH=$time
	case $PACKAGE_VERSION in
	*~dev) PACKAGE_VERSION+=.$(date -u -d "@$time" +%Y%m%d%H%M%S)${VERSION#"${VERSION%%+*}"} ;;
	esac
fi
[ "${1:-}" != version ] || { echo "$PACKAGE_VERSION"; exit; }

nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@${NFPM:?run it through make}
mkdir -p "${OUT:=out/packages}"
OUT=$(cd "$OUT" && pwd)

ARCH=$(go env GOARCH)
export PACKAGE_VERSION ARCH
# Without git, use this file's modification time, which git archive sets to the commit time.
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(stat -c %Y packaging/VERSION)}

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
make --no-print-directory install PREFIX=/usr DESTDIR="$stage/root" BIN="$stage/bin" PROGRAMS=picket >"$stage/log" 2>&1 || {
	cat "$stage/log"
	exit 1
}
cp packaging/release/package/* "$stage"
licences=$(env -u GOARCH go run ./packaging/notices -program "$stage/bin/picket" -version "$PACKAGE_VERSION" \
	-time "$SOURCE_DATE_EPOCH" -maintainer "$(sed -n 's/^maintainer: //p' packaging/release/nfpm.yaml)" "$stage")
cp packaging/release/nfpm.yaml "$stage/deb.yaml"
cd "$stage"
mv root/usr/share/doc/picket/LICENSE .
gzip -9n changelog root/usr/share/man/*/*
# rpm needs documentation to be marked for `--excludedocs`, and nfpm can only mark files individually.
{
	cat deb.yaml
	find root/usr/share/doc/picket -type d -printf '  - {dst: /%p, type: dir}\n'
	find root/usr/share/{doc,man} -type f -printf '  - {src: %p, dst: /%p, type: doc}\n'
	echo "license: $licences"
	echo "changelog: changelog.json"
} | sed 's,dst: /root/,dst: /,' >rpm.yaml
# nfpm preserves file modes and times, so normalize them.
chmod -R u=rwX,go=rX,g-s .
find . -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
for format in deb rpm; do
	file=$(env -u GOARCH go run "$nfpm" package --config $format.yaml --packager $format --target "$OUT" | sed -n 's/^created package: //p')
	echo "$file  $(stat -c %s "$file" | awk '{printf "%.1f MB", $1 / 1e6}')"
done
