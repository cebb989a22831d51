#!/bin/bash
# Usage: test.sh [--release] TIER...
#
# Runs tiers of tests and prints a summary. The exit status is not 0 if a test failed or a tier ran no test.
# CONTRIBUTING.md describes the tiers. The output of go test -json is kept in $OUT, by default out/test.
#
# --release also fails unless the results suffice for a release (docs/releasing.md).
set -u -o pipefail
cd "$(dirname "$0")/../.." || exit 2
OUT=${OUT:-out/test}

summary=sum
if [ "${1:-}" = --release ]; then summary=release && shift; fi
for tier; do rm -f "$OUT/$tier.json"; done
mkdir -p "$OUT" && go build -o "$OUT/report" ./integration/report || exit 2
tested="Tested $(git describe --always --dirty 2>/dev/null || echo "this source tree") with $(go env GOVERSION)."
[ -z "${PICKET_BINARY:-}" ] || tested+=" The labs ran $PICKET_BINARY instead."

# go_test TAGS PACKAGES FLAG... runs tests for the current tier. PACKAGES is a list of patterns, separated by white space.
go_test() {
	"$OUT/report" run -out "$OUT/$tier.json" -tier "$tier" -- go test -json -count=1 -vet=off ${1:+-tags "$1"} $2 "${@:3}" || exit
}

# with_integration_tests lists those of the given packages that have tests which the unit tier has not run already.
with_integration_tests() {
	local files='{{.ImportPath}} {{.TestGoFiles}} {{.XTestGoFiles}}'
	go list -e -tags integration -f "$files" "$@" | grep -vxFf <(go list -e -f "$files" "$@") | cut -d ' ' -f 1
}

# with_goroutines lists those of the given packages that start goroutines or protect their data from them.
with_goroutines() {
	local package files
	go list -e -f '{{.ImportPath}}{{range .GoFiles}} {{$.Dir}}/{{.}}{{end}}' "$@" | sed "s| $PWD/| |g" | while read -r package files; do
		! grep -qE '^\s*go [a-z(]|\.Go\(|AfterFunc\(|^(import|\s)\s*"sync(/atomic)?"$' $files </dev/null || echo "$package"
	done
}

# except TAGS PACKAGES EXCLUDED lists the packages that match the first list of patterns but not the second.
except() { go list -e -tags "$1" $2 | grep -vxFf <([ -z "$3" ] || go list -e -tags "$1" $3); }

module=$(go list -m)
product="./cmd/picket/... ./internal/... ./consensus/... ./fencing/... ./heartbeat/... ./resources/..."
# go test starts packages in the order given, so each tier begins with those that take longest.
integration=$(with_integration_tests ./internal/daemon/node ./packaging/release ./resources/{script,ocf,process} $product ./packaging/...)
cluster=$(with_integration_tests ./integration/e2e ./integration/... ./cmd/picket-lab)
concurrent=$(with_goroutines ./resources/postgresql ./internal/daemon/node ./internal/api/web ./resources/{ocf,script,process} $product)
# The race detector would slow these tests down tenfold. They spend their time in database servers, helper processes or a search.
without_race="TestDebianAgents|TestEffects|"$(grep -lE '^//go:build .*slow' resources/{postgresql,ocf}/*_test.go | xargs grep -ohP '^func \KTest\w+(?=\(t )' | paste -sd '|')
simulation="./integration/sim ./integration/model/..."
labs=$(except integration,slow "./integration/e2e ./integration/packages ./integration/year ./integration/... ./cmd/picket-lab" "$simulation")
# These packages turn numbers into bytes for the network, a disk or the kernel.
encodings="./heartbeat/wire ./consensus/state ./consensus/raftnode ./consensus/raftnode/mesh ./consensus/vote/disk ./consensus/vote/sel
	./fencing/ipmi ./resources/reservation ./resources/deadline/addrfilter"
# These of their tests take long under emulation, and encode nothing that the others do not.
independent_of_byte_order="ApplyRandomCommands|CommandIDAppliesOnce|Overruled|LeaderlessTime|UnresponsivePeers|Silent|WitnessRequestKeepsWaiting"
# These tests of the VM tier have one machine each. The two lists run side by side.
one_machine=("TestStores|TestNFSServer|TestServiceSandbox|TestLoginSessions|TestAddressFilter|TestNFS"
	"TestSystemd|TestAddressDeadlineUnderSystemd|TestServiceDeadline|TestStorageKernel|TestReservationTargets|TestEventLog")
vm_measurements="TestFigures|TestCompareStorageFailover"
# The integration and cluster tiers also run the unit tests of their packages, so the unit tier can leave them out.
covered=
[[ " $* " != *" integration "* ]] || covered+=" $integration"
[[ " $* " != *" cluster "* ]] || covered+=" $cluster"

# simulate runs the simulator and the models. They use no real time, so they get only what other tiers leave of the processors.
simulate() {
	renice 19 -p $BASHPID >/dev/null && chrt --idle --pid 0 $BASHPID
	go_test slow ./integration/sim -timeout 4h -from "$first_seed"
	go_test slow ./integration/model/... -timeout 4h
}

# await_background waits for the jobs in $background. A plain wait would ignore their exit status.
await_background() {
	local pid
	for pid in $background; do wait "$pid" || exit; done
	background=
}

files=() background=
for tier; do
	case $tier in
	checks)
		for check in gofmt vet staticcheck exhaustive module vulnerabilities systemd-units; do
			"$OUT/report" step -out "$OUT/$tier.json" -tier "$tier" -name "$check" -- packaging/dev/verify.sh "$check" || exit
		done
		;;
	unit) go_test "" "$(except "" "./integration/sim ./..." "$covered")" ;;
	integration) go_test integration "$integration" -p 4 -parallel 4 ;;
	cluster) go_test integration "$cluster" -p 2 -parallel 5 -timeout 20m ;;
	simulation)
		commit=$(git rev-parse HEAD 2>/dev/null) || commit=0
		first_seed=${FROM:-$((16#${commit:0:7} + 1))}
		tested+=" The random worlds began with seed $first_seed."
		simulate &
		background+=" $!"
		;;
	# The programs that a test builds need no C compiler, and those that it starts would sleep for a second before they exit.
	race) CGO_ENABLED=1 go_test integration,slow "$concurrent" -race -exec "env CGO_ENABLED=0 GORACE=atexit_sleep_ms=0" -p 2 -parallel 3 -timeout 2h -skip "^($without_race)$" ;;
	slow)
		go_test integration,slow "$(except integration,slow ./... "$concurrent $simulation $labs")" -p 3 -parallel 4 -timeout 1h
		# A test of another package may have the same name, and the race tier has skipped it too.
		skipped=$(for package in $concurrent; do ! grep -qsE "^func ($without_race)\(" "./${package#"$module"/}"/*_test.go || echo "$package"; done)
		go_test integration,slow "$skipped" -p 2 -parallel 3 -timeout 1h -run "^($without_race)$"
		;;
	# The tests start as many labs as the processors can bear.
	labs) go_test integration,slow "$labs" -p 2 -parallel 16 -timeout 4h ;;
	big-endian)
		qemu=$(packaging/dev/install-qemu.sh "${PICKET_TOOLS_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/picket-tools}") || qemu=qemu-s390x
		GOARCH=s390x go_test "" "$encodings" -exec "$qemu" -timeout 1h -skip "$independent_of_byte_order"
		;;
	soak)
		repeating=$(grep -rlE --include='*_test.go' 'tier\.(Soak|Rounds)' . | xargs dirname | sort -u)
		go_test integration,slow,soak "$repeating" -p 1 -parallel 3 -timeout 12h
		;;
	vm)
		await_background # An emulated machine needs a core of its own.
		go_test vm ./integration/vmlab -timeout 1h -run "^(${one_machine[0]})$" &
		background=$!
		go_test vm ./integration/vmlab -timeout 1h -run "^(${one_machine[1]})$"
		await_background
		go_test vm ./integration/vmlab -timeout 4h -skip "^(${one_machine[0]}|${one_machine[1]}|$vm_measurements)$"
		;;
	*) echo "usage: test.sh [--release] checks|unit|integration|cluster|simulation|race|slow|labs|big-endian|soak|vm..." >&2; exit 2 ;;
	esac
	files+=("$OUT/$tier.json")
done </dev/null
await_background

printf '\n%s\n' "$tested"
"$OUT/report" "$summary" "${files[@]}"
