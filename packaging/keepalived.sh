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
run() { "$shell" -c "$1" >&2; }
# In shadow mode (picket shadow), picket never starts the resource, so the status depends only on the check.
started() { [ -e "$there" ] || [ -n "$PICKET_SHADOW" ]; }

case "$1 $action" in
"check start") run "$3" || { echo "health check failed: $3" >&2; exit 1; }; : >"$there" ;;
"watch start") : >"$there" ;;
"check status" | "watch status") if started && run "$3"; then echo running; else echo stopped; fi ;;
"notify start") run "$3"; : >"$there" ;;
"notify status") if started; then echo running; else echo stopped; fi ;;
"notify stop") [ ! -e "$there" ] || run "$4"; rm -f "$there" ;;
"check stop" | "watch stop") rm -f "$there" ;;
*) echo "usage: $0 check|watch NAME COMMAND start|stop|status, or notify NAME MASTER BACKUP start|stop|status" >&2; exit 2 ;;
esac
