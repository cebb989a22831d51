#!/bin/sh
# Runs keepalived's notify scripts as a picket resource; see docs/how-to/migrate-keepalived.md.
# 'picket import keepalived' generates the entries. Install this file on each node as
# /etc/picket/scripts/keepalived, with mode 0755 and owned by root.
#
#   notify NAME MASTER BACKUP   Runs MASTER when the group starts and BACKUP when it stops. Their exit codes are ignored.
there=/run/picket-$1-$2
for action; do :; done
shell=$(command -v bash || echo sh) # keepalived runs commands with /bin/sh, which is bash on many systems
# A command may search the process list for its service, and must not find these arguments there. This script therefore replaces
# itself with a shell that receives the command, and what to do after it, in its environment.
run() {
	export PICKET_COMMAND="$1" PICKET_MARKER="$there"
	export PICKET_STEPS='(c=$PICKET_COMMAND; unset PICKET_COMMAND PICKET_MARKER PICKET_STEPS; eval "$c") >&2; '"$2"
	exec "$shell" -c 'eval "$PICKET_STEPS"'
}
# In shadow mode (picket shadow), picket never starts the resource, so it counts as running.
started() { [ -e "$there" ] || [ -n "$PICKET_SHADOW" ]; }

case "$1 $action" in
"notify start") run "$3" ': >"$PICKET_MARKER"' ;;
"notify status") if started; then echo running; else echo stopped; fi ;;
"notify stop") [ ! -e "$there" ] || run "$4" 'rm -f "$PICKET_MARKER"' ;;
*) echo "usage: $0 notify NAME MASTER BACKUP start|stop|status" >&2; exit 2 ;;
esac
