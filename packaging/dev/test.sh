#!/bin/bash
# Usage: test.sh [--resume|--release] TIER...
#
# Runs tiers of tests one after another and prints a summary. The exit status is not 0 if a test failed or a tier ran no
# test. CONTRIBUTING.md describes the tiers. The output of go test -json is kept in $OUT, by default out/test.
#
# With --resume, the results in $OUT are kept if they are from the same source files and the same version of Go, and
# only the remaining tests run. --release also fails unless the results suffice for a release (docs/releasing.md).
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit 2
OUT=${OUT:-out/test}

# fingerprint identifies the files that Git does not ignore. It fails outside a Git repository.
fingerprint() {
	local file
	git ls-files -z --cached --others --exclude-standard | sort -z | while IFS= read -r -d '' file; do
		[[ ! -f $file || $PWD/$file == "$records"/* ]] || printf '%s\0' "$file"
	done | xargs -0 sha256sum | cat - <(go version) | sha256sum
}

records=$(realpath -ms "$OUT")
tree=
summary=sum
[ "${1:-}" != --release ] || summary=release
if [[ ${1:-} == --resume || ${1:-} == --release ]]; then
	shift
	tree=$(fingerprint 2>/dev/null) || { tree= && echo "This run cannot be resumed, because Git cannot list the source files."; }
fi
if [ -n "$tree" ] && [ "$tree" = "$(cat "$OUT/tree" 2>/dev/null)" ]; then
	echo "Continuing the run in $OUT, because no source file has changed. To start again, remove that directory."
else
	rm -rf "$OUT" && mkdir -p "$OUT" && echo "$tree" >"$OUT/tree" || exit 2
fi
go build -o "$OUT/report" ./integration/report || exit 2

# go_test TAGS PACKAGES FLAG... runs one tier. PACKAGES is a list of patterns, separated by white space.
go_test() {
	local packages
	packages=$(go list -e -tags "$1" $2) &&
		"$OUT/report" run -out "$OUT/$tier.json" -tier "$tier" -packages "$packages" -- go test -json -count=1 ${1:+-tags "$1"} "${@:3}" || exit
}

# with_integration_tests lists those of the given packages that have tests which the unit tier has not run already.
with_integration_tests() {
	local files='{{.ImportPath}} {{.TestGoFiles}} {{.XTestGoFiles}}'
	go list -e -tags integration -f "$files" "$@" | grep -vxFf <(go list -e -f "$files" "$@") | cut -d ' ' -f 1
}

# except PACKAGES EXCLUDED lists the packages that match the first list of patterns but not the second.
except() { go list -e $1 | grep -vxFf <([ -z "$2" ] || go list -e $2); }

product="./cmd/picket/... ./consensus/... ./fencing/... ./heartbeat/... ./resources/..."
# go test starts packages in the order given, so each tier begins with those that take longest.
integration=$(with_integration_tests ./cmd/picket/node ./packaging/release ./resources/{script,ocf,process} $product ./packaging/...)
cluster=$(with_integration_tests ./integration/e2e ./integration/... ./cmd/picket-lab)
# These packages turn numbers into bytes for the network, a disk or the kernel.
encodings="./heartbeat/wire ./consensus/state ./consensus/raftnode ./consensus/raftnode/mesh ./consensus/vote/disk ./consensus/vote/sel
	./fencing/ipmi ./resources/reservation ./cmd/picket/internal/addrfilter"
# The integration and cluster tiers also run the unit tests of their packages, so the unit tier can leave them out.
covered=
[[ " $* " != *" integration "* ]] || covered+=" $integration"
[[ " $* " != *" cluster "* ]] || covered+=" $cluster"

files=()
for tier; do
	case $tier in
	checks)
		for check in gofmt vet staticcheck exhaustive module vulnerabilities systemd-units; do
			"$OUT/report" step -out "$OUT/$tier.json" -tier "$tier" -name "$check" -- packaging/dev/verify.sh "$check" || exit
		done
		;;
	unit) go_test "" "$(except "./consensus/sim ./..." "$covered")" ;;
	integration) go_test integration "$integration" -p 4 -parallel 4 ;;
	cluster) go_test integration "$cluster" -p 2 -parallel 5 -timeout 20m ;;
	race) CGO_ENABLED=1 go_test integration "$product" -race -timeout 1h ;;
	big-endian)
		qemu=$(packaging/dev/install-qemu.sh "${PICKET_TOOLS_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/picket-tools}") || qemu=qemu-s390x
		GOARCH=s390x go_test "" "$encodings" -vet=off -exec "$qemu" -timeout 1h
		;;
	slow) go_test integration,slow ./... -p 1 -parallel 3 -timeout 8h ;;
	vm) go_test vm ./integration/vmlab -timeout 6h ;;
	*) echo "usage: test.sh [--resume|--release] checks|unit|integration|cluster|race|big-endian|slow|vm..." >&2; exit 2 ;;
	esac
	files+=("$OUT/$tier.json")
done </dev/null

if [ -n "$tree" ]; then
	if [ "$tree" != "$(fingerprint)" ]; then
		rm "$OUT/tree"
		"$OUT/report" sum "${files[@]}"
		echo "The source files changed while the tests ran, so these results describe no single version. Run the command again." >&2
		exit 1
	fi
	printf '\nTested %s with %s.\n' "$(git describe --always --dirty)" "$(go env GOVERSION)"
fi
"$OUT/report" "$summary" "${files[@]}"
