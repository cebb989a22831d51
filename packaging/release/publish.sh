#!/bin/bash
# Publishes the output of release.sh: pushes main and the tags to origin, and copies the site to its web server.
#
#   TO=HOST:DIR   The rsync destination: the directory that is served at the site's URL.
#   SITE=DIR      The directory that site.sh generated, by default out/site.
set -euo pipefail
cd "$(dirname "$0")/../.."
die() { echo "publish: $*" >&2; exit 1; }

SITE=${SITE:-out/site}
[ -n "${TO:-}" ] || die "specify the web server's directory: make publish TO=HOST:DIR"
[ -e "$SITE/install.sh.asc" ] || die "$SITE does not contain a site; create one with make release URL=..., or set SITE to another directory"
command -v rsync >/dev/null || die "rsync is not installed; run: apt-get install rsync"

# Never delete remote files, because clients may still request files that an earlier index lists.
send() { rsync --recursive --links --perms --checksum --delay-updates --exclude '/.*' "$@" "$SITE/" "$TO/"; }
send --dry-run
git push --atomic --follow-tags origin main
# Upload the signed indexes last, after all the files that they list.
send --exclude InRelease --exclude 'repomd.xml*' --exclude /index.html
send
echo "published: $(sed -n "s/^url='\(.*\)'$/\1/p" "$SITE/install.sh")/"
