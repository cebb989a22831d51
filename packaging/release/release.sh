#!/bin/bash
# Creates release X.Y.Z from a clean main branch. packaging/VERSION must contain X.Y.Z-dev, and CHANGELOG.md must have a
# section "## X.Y.Z (unreleased)". "make release-check" must pass. The work is done in a clone and copied back at the
# end, so a failure leaves only the test results behind, in out/release-check.
#
#   NEXT=X.Y.Z       The next development version, by default the next minor version.
#   OUT=DIR          The directory for the packages, source, checksums and release notes, by default out/picket-X.Y.Z.
#   URL=https://...  The URL at which the release will be served. If it is set, site.sh adds the release to the package
#                    repositories. site.sh describes SITE and KEY.
#
# The checksums are signed with git's signing key (user.signingKey, gpg.format), if one is configured. The script adds
# two commits to the repository and tags the first one vX.Y.Z. It does not publish anything.
set -eu
cd "$(dirname "$0")/../.."
die() { echo "release: $*" >&2; exit 1; }

version=$(sed -n '1s/-dev$//p' packaging/VERSION)
[[ $version =~ ^([0-9]+)\.([0-9]+)\.[0-9]+$ ]] ||
	die "packaging/VERSION contains '$(cat packaging/VERSION)'; it must contain the version to release, in the form 1.2.3-dev"
next=${NEXT:-${BASH_REMATCH[1]}.$((BASH_REMATCH[2] + 1)).0}
[[ $next =~ ^[0-9]+\.[0-9]+\.[0-9]+$ && $next != "$version" ]] || die "NEXT is '$next'; it must differ from $version and have the form 1.3.0"
[ "$(git symbolic-ref -q --short HEAD)" = main ] || die "the current branch is not main; run: git switch main"
[ -z "$(git status --porcelain)" ] || die "the working tree has uncommitted changes; see: git status"
[ "$(git rev-parse --is-shallow-repository)" = false ] || die "the upgrade tests need the whole history; run: git fetch --unshallow"
! git rev-parse -q --verify "refs/tags/v$version" >/dev/null || die "the tag v$version already exists; set the next version in packaging/VERSION"

# The release's section of the changelog, without its heading and the surrounding empty lines.
notes=$(awk -v v="$version" '/^## / { on = $2 == v; next } on' CHANGELOG.md | sed '/./,$!d')
[ -n "$notes" ] || die "CHANGELOG.md has no notes for this release; add a section '## $version (unreleased)'"

OUT=$(realpath -m "${OUT:-out/picket-$version}")
[ ! -e "$OUT" ] || die "$OUT already exists; remove it, or set OUT to another directory"
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
repo=$PWD
base=$(git rev-parse HEAD)

# Select the signing key as described in git-config(1).
config() { git -C "$repo" config "$@" || :; }
method=$(config --default openpgp gpg.format)
signer=$(config --type=path user.signingKey)
if [ -z "$signer" ] && [[ $(config --bool tag.gpgSign; config --bool commit.gpgSign) = *true* ]]; then
	case $method in
	ssh) signer=$(sh -c "$(config gpg.ssh.defaultKeyCommand)" | head -n 1) ;;
	*) signer=$(git var GIT_COMMITTER_IDENT | sed 's/>.*/>/') ;;
	esac
fi
case $method:$signer in
ssh:key::* | ssh:ssh-*) echo "${signer#key::}" >"$tmp/key.pub" && signer=$tmp/key.pub ;; # ssh-agent has the private key
ssh:[!/]*) signer=$repo/$signer ;;
esac
sign() { # FILE
	case $method in
	openpgp) "$(config --default "$(config --default gpg gpg.program)" gpg.openpgp.program)" --armor --detach-sign --local-user "$signer" "$1" ;;
	ssh) "$(config --default ssh-keygen gpg.ssh.program)" -q -Y sign -n file -f "$signer" "$1" ;;
	*) die "gpg.format is $method, but checksums can only be signed with openpgp or ssh" ;;
	esac || die "cannot sign with the key $signer; fix the error above, or select another key with git config user.signingKey"
}
# Test the key now, because the tests take a long time.
[ -z "$signer" ] || { echo trial >"$tmp/trial" && sign "$tmp/trial"; }
if [ -n "${URL:-}" ]; then
	[ "$method" != openpgp ] || export KEY=${KEY:-$signer}
	fingerprint=$(packaging/release/site.sh --check)
	# Put the fingerprint in the tag, so that users can verify the key independently of the site.
	notes+=$'\n\n'"Install: ${URL%/}/, signed by $fingerprint"
fi

git clone -q --no-hardlinks --branch main . "$tmp/picket"
cd "$tmp/picket"
for key in user.name user.email; do
	if value=$(git -C "$repo" config "$key"); then git config "$key" "$value"; fi
done

echo "$version" >packaging/VERSION
sed -i "s/^## $version (unreleased)/## $version/" CHANGELOG.md
git commit -qam "Release $version"
env -u URL -u SITE -u KEY -u PICKET_BINARY -u GOFLAGS OUT="$repo/out/release-check" make release-check ||
	die "the tests did not pass; their results are in out/release-check"

# The packages carry the plain release version. A build from the tag would append the commit ID.
mkdir "$tmp/out"
for arch in amd64 arm64 ppc64le s390x; do
	GOARCH=$arch make --no-print-directory packages VERSION="$version" OUT="$tmp/out"
done
git archive --format=tar --prefix="picket-$version/" HEAD | gzip -9n >"$tmp/out/picket-$version.tar.gz"
(cd "$tmp/out" && sha256sum -- * >"$tmp/SHA256SUMS" && mv "$tmp/SHA256SUMS" .)
[ -z "$signer" ] || sign "$tmp/out/SHA256SUMS"
printf 'picket %s\n\n%s\n' "$version" "$notes" >"$tmp/out/NOTES.md"
[ -z "$(git status --porcelain)" ] || die "the build modified files in the repository: $(git status --porcelain | head -n 3)"

git tag -a --cleanup=verbatim -F "$tmp/out/NOTES.md" "v$version"
echo "$next-dev" >packaging/VERSION
# Record the log format and the last command that this release supports. Later versions must stay compatible with them.
log=consensus/state
format=$(sed -nE 's/^const Format = ([0-9]+)$/\1/p' $log/format.go)
kind=$(sed -nE 's/^\t([0-9]+): +kindOf\[.*/\1/p' $log/commands.go | tail -n 1)
sed -i -E "s/^(const ReleasedFormat, ReleasedKind = ).*/\1$format, $kind/" $log/format.go
# Every later release must pass the upgrade tests from this one.
commit=$(git rev-parse --short=12 HEAD)
history=integration/history/history.go
sed -i -e "/^var Releases = /s/}\$/, \"$commit\"}/" -e "/^var Formats = /s/}\$/, \"$commit\": $format}/" $history
[ "$(grep -c "$commit" $history)" = 2 ] || die "cannot add the release to $history; Releases and Formats must each be on one line"
git commit -qam "Work on $next"

cd "$repo"
[ "$(git rev-parse HEAD)" = "$base" ] || die "main changed while the release was being built; run make release again"
[ -z "${URL:-}" ] || packaging/release/site.sh "$tmp/out"
mkdir -p "$(dirname "$OUT")"
cp -r "$tmp/out" "$OUT"
git pull -q --ff-only --no-tags "$tmp/picket" main
git fetch -q "$tmp/picket" "refs/tags/v$version:refs/tags/v$version"
ls -sh "$OUT"
[ -n "$signer" ] || echo "note: SHA256SUMS is NOT signed, because git has no signing key (git config user.signingKey)" >&2
if [ -n "${URL:-}" ]; then
	echo "Created v$version. To publish it, run: make publish${SITE:+ SITE=$SITE} TO=HOST:DIR, where DIR is the directory that is served at $URL"
else
	echo "note: URL was not set, so the release is not in the package repositories; to add it, run: URL=https://HOST/PATH packaging/release/site.sh ${OUT#"$repo"/}" >&2
	echo "Created v$version. To publish it, run: git push origin main v$version, and upload the files in ${OUT#"$repo"/}"
fi
