#!/bin/sh
# What keepalived ran, as a resource of picket: docs/how-to/migrate-keepalived.md. 'picket import keepalived' writes the entries; each node
# needs this file as /etc/picket/scripts/keepalived, mode 0755, owned by root.
#
#   check NAME COMMAND          what comes behind it in its group runs only where COMMAND ends with 0
#   watch NAME COMMAND          a check of what comes before it: picket waits for COMMAND to end with 0
#   notify NAME MASTER BACKUP   MASTER is run as the group starts and BACKUP as it stops, whatever they answer
there=/run/picket-$1-$2
for action; do :; done
shell=$(command -v bash || echo sh) # many checks read /dev/tcp, which only bash knows
run() { "$shell" -c "$1" >&2; }
# Beside keepalived (picket shadow) nobody has started it here, and it goes by the check alone.
started() { [ -e "$there" ] || [ -n "$PICKET_SHADOW" ]; }

case "$1 $action" in
"check start") run "$3" || { echo "this check does not succeed: $3" >&2; exit 1; }; : >"$there" ;;
"watch start") : >"$there" ;;
"check status" | "watch status") if started && run "$3"; then echo running; else echo stopped; fi ;;
"notify start") run "$3"; : >"$there" ;;
"notify status") if started; then echo running; else echo stopped; fi ;;
"notify stop") [ ! -e "$there" ] || run "$4"; rm -f "$there" ;;
"check stop" | "watch stop") rm -f "$there" ;;
*) echo "usage: $0 check|watch NAME COMMAND start|stop|status, or notify NAME MASTER BACKUP start|stop|status" >&2; exit 2 ;;
esac
