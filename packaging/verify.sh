#!/bin/bash
# Runs one static check of the source tree. Exit status 77 means that the check was skipped; the last line says why.
set -u
cd "$(dirname "$0")/.." || exit 2

# Go files are checked without build tags and with all of them, which together covers every file.
tags=integration,slow,vm,shiftclock

case "${1:-}" in
gofmt)
	bad=$(gofmt -l $(git ls-files '*.go' 2>/dev/null || find . -name '*.go' -not -path './out/*')) || exit 1
	[ -z "$bad" ] || { printf 'not formatted (gofmt -w mends it):\n%s\n' "$bad"; exit 1; }
	;;
vet)
	go vet ./... && go vet -tags $tags ./...
	;;
staticcheck)
	tool=honnef.co/go/tools/cmd/staticcheck@${STATICCHECK:?run it through make}
	# Apart from the run: a tool that cannot be fetched is no finding.
	if ! err=$(go run "$tool" -version 2>&1); then
		echo "$err"
		echo "needs $tool, which cannot be fetched: $(tail -n 1 <<<"$err")"
		exit 77
	fi
	# Unused code is reported only with all tags, because tagged tests use helpers from untagged files. The option -matrix
	# would do the same, but it fails when the cache holds results from a clone in another directory.
	go run "$tool" -tags $tags ./... && go run "$tool" -checks inherit,-U1000 ./...
	;;
module)
	# go.mod is complete, for the tests too, and nothing in the cache was tampered with.
	go mod verify && go list -mod=readonly -tags $tags -deps -test ./... >/dev/null
	;;
vulnerabilities)
	# Known ones that the programs can reach, in modules and in this Go. VULNDB: a mirror of the database, or file:///DIR.
	tool=golang.org/x/vuln/cmd/govulncheck@${GOVULNCHECK:?run it through make}
	db=${VULNDB:-https://vuln.go.dev}
	if ! err=$(go run "$tool" -h 2>&1); then
		echo "$err"
		echo "needs $tool, which cannot be fetched: $(tail -n 1 <<<"$err")"
		exit 77
	fi
	# A scan asks the database only after it has loaded all packages; a query does at once.
	if ! err=$(timeout 30 go run "$tool" -db "$db" -mode query -json stdlib@v1.26.0 2>&1 >/dev/null); then
		echo "needs the database of vulnerabilities at $db, so none were looked for: $(head -n 1 <<<"${err:-no answer in 30 s}")"
		exit 77
	fi
	go run "$tool" -db "$db" ./cmd/...
	;;
systemd-units)
	command -v systemd-analyze >/dev/null || { echo "needs systemd-analyze: not installed"; exit 77; }
	systemd-analyze --help | grep -q -e --threshold || { echo "needs systemd-analyze of systemd 250 or later, which scores a file"; exit 77; }
	# The daemon's exposure, in tenths: a unit without limits has 96.
	out=$(systemd-analyze security --offline=true --threshold=66 --no-pager packaging/picket.service 2>&1) || { echo "$out"; exit 1; }
	# The binary of ExecStart is not installed where this runs.
	dir=$(mktemp -d) && trap 'rm -rf "$dir"' EXIT
	shopt -s nullglob
	for unit in packaging/picket*.{service,socket,slice}; do
		sed 's#/usr/bin/picket#/bin/true#g; /^Documentation=/d' "$unit" >"$dir/${unit##*/}"
	done
	out=$(systemd-analyze verify --man=no "$dir"/* 2>&1)
	code=$?
	# What it says of other units of this machine is not ours.
	# systemd 253 and older do not know this key, and ignore it (man systemd.service).
	mine=$(grep -E 'picket[^ /]*\.(service|socket|slice)' <<<"$out" | grep -vF "Unknown key 'FileDescriptorStorePreserve'")
	[ "$code" = 0 ] && [ -z "$mine" ] && exit 0
	case "$out" in *"Failed to initialize manager"* | *"Failed to lookup"*) echo "needs a working systemd-analyze: $(tail -n 1 <<<"$out")"; exit 77 ;; esac
	[ -z "$mine" ] && exit 0
	echo "$mine"
	exit 1
	;;
*)
	echo "usage: verify.sh gofmt|vet|staticcheck|module|vulnerabilities|systemd-units"
	exit 2
	;;
esac
