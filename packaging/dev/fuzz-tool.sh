#!/bin/sh
# Wraps the compiler (go build -toolexec) while fuzz.sh builds a target. `go test -fuzz` instruments every linked package
# and reads all coverage counters after each execution, which takes 90% of the time when the whole daemon is linked.
# With this wrapper, only the packages selected with -gcflags=PACKAGE=-d=libfuzzer=1 are instrumented.
tool=$1
shift
case $tool in
*/compile) ;;
*) exec "$tool" "$@" ;;
esac
if [ "${1:-}" = -V=full ]; then # a distinct tool ID keeps these objects separate in the build cache
	printf '%s selective-coverage\n' "$("$tool" "$@")"
	exit
fi
for a; do
	shift
	[ "$a" = -d=libfuzzer ] || set -- "$@" "$a"
done
exec "$tool" "$@"
