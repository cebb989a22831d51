#!/bin/bash
# Usage: progress.sh ARGS...
#
# Runs go build ARGS and reports its progress every few seconds. A fully cached build prints nothing.
#
#   EVERY=5   The interval between progress lines, in seconds.
set -u -o pipefail

# With -v, go build names each package that it compiles. Everything else is a download or an error.
go build -v "$@" 2>&1 | {
	begun=0 next=${EVERY:-5} part='' total=''
	while :; do
		# A read that times out may already have consumed the beginning of a line.
		if IFS= read -r -t 1 line; then
			line=$part$line part=
			if [[ $line =~ ^[[:alnum:]_./~-]+$ ]]; then begun=$((begun + 1)); else echo "$line" >&2; fi
		elif [ $? -gt 128 ]; then
			part+=$line
		else
			break
		fi
		((SECONDS >= next && begun > 0)) || continue
		total=${total:-$(go list -deps $(printf '%s\n' "$@" | grep '^\./cmd/') 2>/dev/null | wc -l)}
		echo "  compiling: $begun of at most $total packages, $SECONDS s"
		next=$((SECONDS + ${EVERY:-5}))
	done
}
