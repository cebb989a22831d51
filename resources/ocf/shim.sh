#!/bin/sh
# Written by picket at each start: it answers agents where they ask for Pacemaker.
# PICKET_ASK is the command by which an agent with copies on other nodes reaches the cluster's log. Any other agent
# knows its own node only, and its attributes are files of this boot.
tool=${0##*/}
dir=${HA_RSCTMP:-/run/resource-agents}/picket-attributes
ask() { eval "$PICKET_ASK"' "$@"'; }

case $tool:$* in
crm_attribute:* | crm_master:* | attrd_updater:* | ocf_attribute:*) ;;
crm_resource:*--get-parameter\ notify*) [ -n "${OCF_RESKEY_CRM_meta_notify-}" ] && echo "$OCF_RESKEY_CRM_meta_notify"; exit ;;
*)
	[ -z "${PICKET_ASK-}" ] || { ask "$tool" "$@"; exit; }
	case "$tool: $* " in
	crm_node:*" -i "* | crm_node:*" --cluster-id "* | crm_node:*" -q "* | crm_node:*" --quorum "*) echo 1 ;;
	crm_node:*" -l "* | crm_node:*" --list "*) echo "1 $PICKET_NODE member" ;;
	crm_node:*) echo "$PICKET_NODE" ;;
	*)
		# A copy that is only looked at: pgsql would ask again for ever.
		[ "$tool" != crm_resource ] && [ -n "${OCF_RESKEY_CRM_meta_clone_max-}" ] && exit 0
		echo "$tool: picket decides where resources run; use the command picket" >&2
		exit 1 ;;
	esac
	exit 0 ;;
esac

name= value= op=get quiet= default= has_default= node= section= usual=
case $tool in
crm_master) name=master-$OCF_RESOURCE_INSTANCE usual=forever ;;
attrd_updater) usual=reboot ;;
esac
while [ $# -gt 0 ]; do
	opt=$1 arg=
	case $opt in
	--*=*) arg=${opt#*=} opt=${opt%%=*} given=1 ;;
	*) arg=${2-} given= ;;
	esac
	took=
	case $tool:$opt in
	*:-n | *:--name | *:--attr-name) name=$arg took=1 ;;
	*:-v | *:--update | *:--attr-value | *:-B | *:--update-both | attrd_updater:-U) value=$arg op=set took=1 ;;
	*:-D | *:--delete | *:--delete-attr) op=delete ;;
	*:-G | *:--query | *:--get-value | attrd_updater:-Q) op=get ;;
	*:-q | *:-Q | *:--quiet) quiet=1 ;;
	attrd_updater:-R | attrd_updater:--refresh) exit 0 ;;
	attrd_updater:-d | attrd_updater:-l | attrd_updater:--lifetime) took=1 ;;
	*:-d | *:--default) default=$arg has_default=1 took=1 ;;
	crm_attribute:-p | crm_attribute:--promotion)
		name=master-$OCF_RESOURCE_INSTANCE usual=reboot
		case $arg in "" | -*) ;; *) name=master-$arg took=1 ;; esac ;;
	crm_master:-r | crm_master:--resource) name=master-$arg took=1 ;;
	*:-N | *:--node | *:-U | *:--uname) node=$arg took=1 ;;
	*:-l | *:--lifetime | *:-t | *:--type) section=$arg took=1 ;;
	*:-s | *:--set-name | *:-S | *:--section | *:-i | *:--id | *:--delay | *:-P) took=1 ;;
	esac
	if [ -n "$took" ] && [ -z "$given" ] && [ $# -gt 1 ]; then shift; fi
	shift
done
file=$(printf %s "$name" | tr -c 'A-Za-z0-9_.:-' _)
case $file in "" | .*) echo "$tool: no attribute is named" >&2; exit 64 ;; esac
file=$dir/$file

# What names neither a node nor a lifetime is an attribute of the cluster.
case ${section:-${usual:-${node:+forever}}} in
reboot | status) lifetime=reboot node=${node:-$PICKET_NODE} ;;
forever | nodes) lifetime=forever node=${node:-$PICKET_NODE} ;;
*) lifetime=forever node= ;;
esac

store() {
	[ -z "${PICKET_ASK-}" ] || { ask "$op" "$node" "$name" "$lifetime" "$value"; return; }
	case $op in
	set) mkdir -p "$dir" && printf '%s\n' "$value" >"$file.$$" && mv "$file.$$" "$file" ;;
	delete) rm -f "$file" ;;
	get) [ -e "$file" ] || return 105; cat "$file" ;;
	esac
}
[ $op = get ] || { store; exit; }
value=$(store)
case $?:$has_default in
0:*) ;;
105:1) value=$default ;;
105:) echo "$tool: there is no attribute $name" >&2; exit 105 ;;
*) exit 102 ;;
esac
if [ -n "$quiet" ]; then printf '%s\n' "$value"
elif [ "$tool" = attrd_updater ]; then printf 'name="%s" host="%s" value="%s"\n' "$name" "$node" "$value"
else printf 'scope=status  name=%s value=%s\n' "$name" "$value"; fi
