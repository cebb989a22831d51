#!/bin/sh
# Runs keepalived's health checks and notify scripts as picket resources; see docs/how-to/migrate-keepalived.md.
# 'picket import keepalived' generates the entries for notify programs. The modes check and watch serve existing
# configurations, because picket now has built-in checks. Install this file on each node as
# /etc/picket/scripts/keepalived, with mode 0755 and owned by root.
#
#   check NAME COMMAND          The later resources in the group run only on a node where COMMAND exits with 0.
#   watch NAME COMMAND          Checks the earlier resources in the group. picket waits for COMMAND to exit with 0.
#   notify NAME MASTER BACKUP   Runs MASTER when the group starts and BACKUP when it stops. Their exit codes are ignored.
there=/run/picket-$1-$2
for action; do :; done
shell=$(command -v bash || echo sh) # many checks read /dev/tcp, which only bash supports
# A command may search the process list for its service, and must not find these arguments there. This script therefore replaces
# itself with a shell that receives the command, and what to do after it, in its environment.
run() {
	export PICKET_COMMAND="$1" PICKET_MARKER="$there"
	export PICKET_STEPS='(c=$PICKET_COMMAND; unset PICKET_COMMAND PICKET_MARKER PICKET_STEPS; eval "$c") >&2; code=$?; '"$2"
	exec "$shell" -c 'eval "$PICKET_STEPS"'
}
# In shadow mode (picket shadow), picket never starts the resource, so the status depends only on the check.
started() { [ -e "$there" ] || [ -n "$PICKET_SHADOW" ]; }

case "$1 $action" in
"check start") run "$3" '[ $code = 0 ] || { echo "the health check failed" >&2; exit 1; }; : >"$PICKET_MARKER"' ;;
"watch start") : >"$there" ;;
"check status" | "watch status") started && run "$3" '[ $code = 0 ] && echo running || echo stopped'; echo stopped ;;
"notify start") run "$3" ': >"$PICKET_MARKER"' ;;
"notify status") if started; then echo running; else echo stopped; fi ;;
"notify stop") [ ! -e "$there" ] || run "$4" 'rm -f "$PICKET_MARKER"' ;;
"check stop" | "watch stop") rm -f "$there" ;;
*) echo "usage: $0 check|watch NAME COMMAND start|stop|status, or notify NAME MASTER BACKUP start|stop|status" >&2; exit 2 ;;
esac
