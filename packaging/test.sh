#!/bin/bash
# Usage: test.sh TIER...
#
# Runs tiers of tests one after another and prints a summary. The exit status is not 0 if a test failed or a tier ran no
# test. CONTRIBUTING.md describes the tiers. The output of go test -json is kept in $OUT, by default out/test.
set -u
cd "$(dirname "$0")/.." || exit 2
OUT=${OUT:-out/test}
rm -rf "$OUT" && mkdir -p "$OUT" && go build -o "$OUT/report" ./integration/report || exit 2

go_test() { "$OUT/report" run -out "$OUT/$tier.json" -tier "$tier" -- go test -json -count=1 "$@" || exit; }

# with_integration_tests lists those of the given packages that have tests which the unit tier has not run already.
with_integration_tests() {
	local files='{{.Dir}} {{.TestGoFiles}} {{.XTestGoFiles}}'
	go list -e -tags integration -f "$files" "$@" | grep -vxFf <(go list -e -f "$files" "$@") | sed 's| \[.*||' |
		while read -r dir; do echo ".${dir#"$PWD"}"; done
}

product=(./cmd/picket/... ./consensus/... ./fencing/... ./heartbeat/... ./resources/...)
files=()
for tier; do
	case $tier in
	checks)
		for check in gofmt vet staticcheck module vulnerabilities systemd-units; do
			"$OUT/report" step -out "$OUT/$tier.json" -tier "$tier" -name "$check" -- packaging/verify.sh "$check" || exit
		done
		;;
	unit) go_test ./... ;;
	integration) go_test -tags integration -p 3 -parallel 4 $(with_integration_tests "${product[@]}" ./packaging/...) ;;
	# The package integration/e2e takes longest, and go test starts packages in the order given.
	cluster) go_test -tags integration -p 2 -parallel 4 -timeout 20m ./integration/e2e $(with_integration_tests ./integration/... ./cmd/picket-lab) ;;
	race) CGO_ENABLED=1 go_test -race -tags integration -timeout 1h "${product[@]}" ;;
	slow) go_test -tags integration,slow -p 1 -parallel 3 -timeout 3h ./... ;;
	vm) go_test -tags vm -timeout 2h ./integration/vmlab ;;
	*) echo "usage: test.sh checks|unit|integration|cluster|race|slow|vm..." >&2; exit 2 ;;
	esac
	files+=("$OUT/$tier.json")
done </dev/null
"$OUT/report" sum "${files[@]}"
