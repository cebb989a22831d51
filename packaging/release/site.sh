#!/bin/bash
# Adds releases to the static download site, which consists of an index page, the install script, the downloads, and signed
# apt and dnf repositories that keep all earlier releases. The script publishes nothing, and changes nothing if it fails.
#
#   site.sh [DIR...]   Add the releases that release.sh wrote to each DIR. Without DIR, only sign the indexes again.
#   site.sh --check    Check the prerequisites and print the key's fingerprint, without changing anything.
#
#   URL=...            The URL at which the site will be served.
#   KEY=...            The OpenPGP signing key, by default git's user.signingKey.
#   SITE=DIR           The site directory, by default out/site.
set -euo pipefail
umask 022
here=$(dirname "$(realpath "$0")")
die() { echo "site: $*" >&2; exit 1; }
config() { git -C "$here" config "$@" || :; }

URL=${URL:-}
URL=${URL%/}
# The URL is inserted into a script, a web page and the apt and dnf configuration, so it must not contain special characters.
[[ $URL =~ ^(https?://|file:///)[][A-Za-z0-9._~:/%+-]+$ ]] ||
	die "invalid URL '$URL'; specify the address at which the site will be served, in the form URL=https://HOST/PATH"
for tool in gpg:gpg apt-ftparchive:apt-utils createrepo_c:createrepo-c rpmsign:rpm; do
	command -v "${tool%:*}" >/dev/null || die "${tool%:*} is not installed; run: apt-get install ${tool#*:}"
done
[ "$(config --default openpgp gpg.format)" != openpgp ] || KEY=${KEY:-$(config user.signingKey)}
[ -n "${KEY:-}" ] || die "apt and dnf require an OpenPGP signing key; choose one from gpg --list-secret-keys and set KEY=FINGERPRINT"
SITE=$(realpath -m "${SITE:-$here/../../out/site}")

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
sign() { gpg --yes --local-user "$KEY" --digest-algo SHA256 --armor "$@"; }
# A name can match several keys, so take the fingerprint from a test signature.
fingerprint=$(echo trial | sign --clearsign | gpg --status-fd 1 --verify 2>/dev/null | awk '$2 == "VALIDSIG" { print $NF }') ||
	die "cannot sign with the key $KEY; fix the error above, or set KEY to another key"
if [ -e "$SITE/picket.asc" ]; then
	was=$(gpg --show-keys --with-colons "$SITE/picket.asc" | awk -F: '$1 == "fpr" && !n++ { print $10 }')
	[ "$was" = "$fingerprint" ] ||
		die "machines that install from $SITE trust only the key $was; sign with KEY=$was. If that key is lost, remove $SITE/picket.asc; each machine must then run the new install.sh"
fi
# The indexes list the contents of the site directory. Starting from an empty one would unpublish the earlier releases.
for tag in $(git -C "$here" tag --list 'v*' 2>/dev/null); do
	[ -d "$SITE/releases/${tag#v}" ] ||
		[[ $(git -C "$here" tag --list --format='%(contents)' "$tag") != *"Install: $URL/,"* ]] ||
		die "$tag was released at $URL, but is missing from $SITE; copy the published site there, or set SITE to its location"
done
[ "${1:-}" != --check ] || { echo "$fingerprint"; exit; }

site=$tmp/site
mkdir -p "$site"/{releases,deb/pool,rpm}
for part in releases deb rpm; do
	[ ! -d "$SITE/$part" ] || cp -a "$SITE/$part" "$site"
done
for release; do
	version=$(sed -n '1s/^picket \([0-9.]*\)$/\1/p' "$release/NOTES.md" 2>/dev/null) && [ -n "$version" ] ||
		die "$release is not a release directory; specify one that make release created"
	(cd "$release" && sha256sum --check --strict --quiet SHA256SUMS) || die "the files in $release do not match SHA256SUMS"
	if [ -d "$site/releases/$version" ]; then
		cmp -s "$release/SHA256SUMS" "$site/releases/$version/SHA256SUMS" ||
			die "$SITE already contains different files for $version, which users may have installed; release these files under a new version"
		continue
	fi
	cp -r "$release" "$site/releases/$version"
	cp "$release"/*.deb "$site/deb/pool"
	# dnf requires a signature inside each package. Sign a copy, so that the download stays reproducible.
	for rpm in "$release"/*.rpm; do
		cp "$rpm" "$site/rpm"
		rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_name $KEY" --define '_gpg_digest_algo sha256' \
			"$site/rpm/${rpm##*/}" >"$tmp/said" 2>&1 || die "rpmsign: $(cat "$tmp/said")"
	done
done
cd "$site"
versions=$(ls releases | sort -rV)
[ -n "$versions" ] || die "$SITE contains no release yet; specify a directory that make release created"

# apt fetches indexes by hash, so a client that updates during an upload still gets a consistent set.
(
	cd deb
	for arch in amd64 arm64 ppc64el s390x; do
		mkdir -p dists/stable/main/binary-$arch
		apt-ftparchive --arch $arch packages pool >dists/stable/main/binary-$arch/Packages
		gzip -9nkf dists/stable/main/binary-$arch/Packages
	done
	rm -f dists/stable/{InRelease,Release}
	options=()
	for field in Origin=picket Label=picket Suite=stable Codename=stable Components=main 'Architectures=amd64 arm64 ppc64el s390x'; do
		options+=(-o "APT::FTPArchive::Release::$field")
	done
	apt-ftparchive "${options[@]}" -o APT::FTPArchive::DoByHash=true release dists/stable >"$tmp/Release"
	sign --clearsign --output dists/stable/InRelease "$tmp/Release"
)
createrepo_c --quiet --no-database --general-compress-type gz rpm
sign --detach-sign rpm/repodata/repomd.xml

gpg --armor --export-options export-minimal --export "$fingerprint" >picket.asc
sed -e "s|@URL@|$URL|; s|@FINGERPRINT@|$fingerprint|" -e '/^@KEY@$/{r picket.asc' -e 'd}' "$here/install.sh" >install.sh
sign --detach-sign install.sh
for version in $versions; do
	echo "<h3>$version</h3><ul>"
	for file in releases/"$version"/*; do
		echo "<li><a href=\"$file\">${file##*/}</a>"
	done
	echo "</ul>"
done >"$tmp/list"
sed -e "s|@URL@|$URL|g; s|@FINGERPRINT@|$fingerprint|" -e "/^@RELEASES@\$/{r $tmp/list" -e 'd}' "$here/site.html" >index.html

mkdir -p "$SITE"
cp -a ./* "$SITE"
echo "$SITE contains" $versions", signed by $fingerprint, for $URL/"
