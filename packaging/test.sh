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

# Only these packages have tests that the unit tier has not run already.
packages_with_integration_tests() {
	local files='{{.Dir}} {{.TestGoFiles}} {{.XTestGoFiles}}'
	go list -e -tags integration -f "$files" ./... | grep -vxFf <(go list -e -f "$files" ./...) | sed "s|^$PWD|.|; s| \[.*||"
}

files=()
for tier; do
	case $tier in
	checks)
		for check in gofmt vet staticcheck module vulnerabilities systemd-units; do
			"$OUT/report" step -out "$OUT/$tier.json" -tier "$tier" -name "$check" -- packaging/verify.sh "$check" || exit
		done
		;;
	unit) go_test ./... ;;
	# The stories take longest, and go test starts packages in the order given.
	integration) go_test -tags integration -p 3 -parallel 4 ./integration/stories $(packages_with_integration_tests) ;;
	race) CGO_ENABLED=1 go_test -race -tags integration -timeout 1h ./cmd/picket/... ./consensus/... ./fencing/... ./heartbeat/... ./resources/... ;;
	slow) go_test -tags integration,slow -p 2 -parallel 3 -timeout 3h ./... ;;
	vm) go_test -tags vm -timeout 2h ./integration/vmlab ;;
	*) echo "usage: test.sh checks|unit|integration|race|slow|vm..." >&2; exit 2 ;;
	esac
	files+=("$OUT/$tier.json")
done </dev/null
"$OUT/report" sum "${files[@]}"
