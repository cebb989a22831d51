#!/bin/bash
# Runs one static check of the source tree. Exit status 77 means that the check was skipped; the last line gives the reason.
set -u
cd "$(dirname "$0")/../.." || exit 2

# Go files are checked without build tags and with all of them, which together covers every file.
tags=integration,slow,soak,vm,shiftclock

# require_tool TOOL FLAG downloads a tool and skips the check if that fails, so that the failure is not reported as a finding.
require_tool() {
	local err
	err=$(go run "$@" 2>&1) && return
	echo "$err"
	echo "needs $1, which cannot be fetched: $(tail -n 1 <<<"$err")"
	exit 77
}

case "${1:-}" in
gofmt)
	bad=$(gofmt -l $(git ls-files '*.go' 2>/dev/null || find . -name '*.go' -not -path './out/*')) || exit 1
	[ -z "$bad" ] || { printf 'these files are not formatted; run gofmt -w on them:\n%s\n' "$bad"; exit 1; }
	;;
vet)
	go vet ./... && go vet -tags $tags ./...
	;;
staticcheck)
	tool=honnef.co/go/tools/cmd/staticcheck@${STATICCHECK:?run it through make}
	require_tool "$tool" -version
	# Unused code is reported only with all tags, because tagged tests use helpers from untagged files. The option -matrix
	# would do the same, but it fails when the cache holds results from a clone in another directory.
	go run "$tool" -tags $tags ./... && go run "$tool" -checks inherit,-U1000 ./...
	;;
exhaustive)
	# A switch over one of these types must list every constant, even if it has a default case.
	types='/consensus/state\.(NodeState|GroupState|Restriction|ProofKind)$'
	tool=github.com/nishanths/exhaustive/cmd/exhaustive@${EXHAUSTIVE:?run it through make}
	require_tool "$tool" -V=full
	# go vet caches the results, which the tool alone would compute again in every run.
	dir=$(mktemp -d) && trap 'rm -rf "$dir"' EXIT
	GOBIN=$dir go install "$tool" && go vet -vettool "$dir/exhaustive" -typeonly "$types" ./...
	;;
module)
	# Check that the module cache is unmodified, and that go.mod lists every dependency, including those of the tests.
	go mod verify && go list -mod=readonly -tags $tags -deps -test ./... >/dev/null
	;;
vulnerabilities)
	# Finds reachable known vulnerabilities in the dependencies and in Go itself. VULNDB selects a mirror or file:///DIR.
	tool=golang.org/x/vuln/cmd/govulncheck@${GOVULNCHECK:?run it through make}
	db=${VULNDB:-https://vuln.go.dev}
	require_tool "$tool" -h
	# Test access to the database with a query, because a scan contacts it only after loading all packages.
	if ! err=$(timeout 30 go run "$tool" -db "$db" -mode query -json stdlib@v1.26.0 2>&1 >/dev/null); then
		echo "needs the vulnerability database at $db, which is not reachable: $(head -n 1 <<<"${err:-no response within 30 s}")"
		exit 77
	fi
	go run "$tool" -db "$db" ./cmd/...
	;;
systemd-units)
	command -v systemd-analyze >/dev/null || { echo "needs systemd-analyze: not installed"; exit 77; }
	systemd-analyze --help | grep -q -e --threshold || { echo "needs systemd-analyze of systemd 250 or later, which can score a unit file offline"; exit 77; }
	# The threshold is the daemon's exposure score in tenths. A unit without any restrictions scores 96.
	out=$(systemd-analyze security --offline=true --threshold=66 --no-pager packaging/picket.service 2>&1) || { echo "$out"; exit 1; }
	# The program in ExecStart is usually not installed on a build machine.
	dir=$(mktemp -d) && trap 'rm -rf "$dir"' EXIT
	shopt -s nullglob
	for unit in packaging/picket*.{service,socket,slice}; do
		sed 's#/usr/bin/picket#/bin/true#g; /^Documentation=/d' "$unit" >"$dir/${unit##*/}"
	done
	out=$(systemd-analyze verify --man=no "$dir"/* 2>&1)
	code=$?
	# Ignore messages about other units on this machine, and the warning of systemd 253 and older about
	# FileDescriptorStorePreserve, which those versions ignore (systemd.service(5)).
	mine=$(grep -E 'picket[^ /]*\.(service|socket|slice)' <<<"$out" | grep -vF "Unknown key 'FileDescriptorStorePreserve'")
	[ "$code" = 0 ] && [ -z "$mine" ] && exit 0
	case "$out" in *"Failed to initialize manager"* | *"Failed to lookup"*) echo "needs a working systemd-analyze: $(tail -n 1 <<<"$out")"; exit 77 ;; esac
	[ -z "$mine" ] && exit 0
	echo "$mine"
	exit 1
	;;
*)
	echo "usage: verify.sh gofmt|vet|staticcheck|exhaustive|module|vulnerabilities|systemd-units"
	exit 2
	;;
esac
