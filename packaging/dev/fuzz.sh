#!/bin/bash
# Runs the fuzz targets in packaging/dev/fuzz.list sequentially.
#
#   FUZZTIME=20s   How long each target runs.
#   FUZZ=count     Run a number of executions instead: 10^7 for the class open and 10^6 for the class inner. Progress is
#                  saved in out/fuzz/counts, so the work can be split over several runs.
#   CHUNK=1000000  With FUZZ=count, the maximum number of executions per target in this run.
#   ONLY=regexp    Run only the targets whose package and name match.
#   OPEN, INNER    Override the number of executions for each class.
#
# The script stops at the first target that fails. go test saves the failing input under testdata/fuzz.
set -u
cd "$(dirname "$0")/../.." || exit 2
OPEN=${OPEN:-10000000} INNER=${INNER:-1000000} ONLY=${ONLY:-.} FUZZ=${FUZZ:-time} PARALLEL=${PARALLEL:-2}
out=out/fuzz counts=out/fuzz/counts
mkdir -p "$out" && touch "$counts" || exit 2
module=$(go list -m)
[ -w /dev/shm ] && export TMPDIR=/dev/shm # some targets sync a file on every execution

# counted lists the packages whose coverage guides a target: its own package, its validation code and its parsing library.
counted() {
	case $1 in
	internal/config) echo "$module/$1" go.yaml.in/yaml/v4/... ;;
	fencing/ipmi) echo "$module/$1" github.com/bougou/go-ipmi/... ;;
	resources/ip) echo "$module/$1" github.com/mdlayher/... ;;
	consensus/raftnode/pki) echo "$module/$1" crypto/x509 encoding/asn1 encoding/pem ;;
	resources/ocf) echo "$module/$1" encoding/xml ;;
	*) echo "$module/$1" "$module/consensus/state" encoding/json ;;
	esac
}

while IFS=$'\t' read -r class dir name files what; do
	case $class in open | inner) ;; *) continue ;; esac
	[[ "$dir $name" =~ $ONLY ]] || continue
	goal=$INNER
	[ "$class" = open ] && goal=$OPEN
	done=$(awk -v k="$dir/$name" '$1 == k {n += $2} END {print n + 0}' "$counts")
	run=${FUZZTIME:-20s}
	if [ "$FUZZ" = count ]; then
		left=$((goal - done))
		[ $left -gt 0 ] || { printf '%-5s %s %s: %d executions, all done\n' "$class" "$dir" "$name" "$done"; continue; }
		[ -n "${CHUNK:-}" ] && [ $left -gt "$CHUNK" ] && left=$CHUNK
		run=${left}x
	fi
	flags=()
	for p in $(counted "$dir"); do flags+=("-gcflags=$p=-d=libfuzzer=1"); done
	began=$(date +%s)
	go test -toolexec "$PWD/packaging/dev/fuzz-tool.sh" "${flags[@]}" -run '^$' -fuzz "^$name\$" -fuzztime "$run" -fuzzminimizetime 1000x -parallel "$PARALLEL" "./$dir" >"$out/last.log" 2>&1
	code=$?
	n=$(grep -o 'execs: [0-9]*' "$out/last.log" | tail -n 1 | tr -dc 0-9)
	printf '%s %s %s %s\n' "$dir/$name" "${n:-0}" "$(git rev-parse --short=9 HEAD 2>/dev/null)" "$(date -u +%FT%TZ)" >>"$counts"
	printf '%-5s %s %s: %d executions (%d of %d in total), %d s: %s\n' "$class" "$dir" "$name" "${n:-0}" $((done + ${n:-0})) "$goal" $(($(date +%s) - began)) "$what"
	if [ $code -ne 0 ]; then
		cat "$out/last.log"
		exit $code
	fi
done <packaging/dev/fuzz.list
