#!/bin/sh
# Written by picket at each start: it answers agents where they ask for Pacemaker.
# PICKET_ASK is the command by which an agent with copies on other nodes reaches the cluster's log. Any other agent
# knows its own node only, and its attributes are files of this boot.
tool=${0##*/}
dir=${HA_RSCTMP:-/run/resource-agents}/picket-attributes
ask() { eval "$PICKET_ASK"' "$@"'; }
reject() { echo "$tool: picket does not implement $1 (docs/how-to/replicated-agents.md)" >&2; exit 64; }

# check_options rejects the options that would change the answer of a tool other than the attribute tools.
check_options() {
	previous=
	for word; do
		case $word in --*=*) opt=${word%%=*} arg=${word#*=} ;; -*) opt=$word arg= ;; *) opt=$previous arg=$word ;; esac
		case $tool:$opt in
		*: | *:-V | *:--verbose | *:-Q | *:--quiet) ;;
		crm_node:-[ilnpq] | crm_node:--cluster-id | crm_node:--list | crm_node:--name | crm_node:--partition | crm_node:--quorum) ;;
		crm_mon:--one-shot | crm_mon:--inactive | crm_mon:--as-xml | crm_mon:-[1rX] | crm_mon:-[1rX][1rX] | crm_mon:-[1rX][1rX][1rX]) ;;
		crm_mon:--output-as) [ "${arg:-xml}" = xml ] || reject "the format $arg" ;;
		cibadmin:--query | cibadmin:-A | cibadmin:--xpath) ;;
		crm_resource:-[rWB] | crm_resource:--resource | crm_resource:--locate | crm_resource:--ban) ;;
		crm_resource:-N | crm_resource:--node)
			[ "$(printf %s "${arg:-$PICKET_NODE}" | tr A-Z a-z)" = "$PICKET_NODE" ] || reject "$opt for another node" ;;
		*) reject "the option $opt" ;;
		esac
		previous=$opt
	done
}

case $tool:$* in
crm_attribute:* | crm_master:* | attrd_updater:* | ocf_attribute:*) ;;
crm_resource:*--get-parameter\ notify*) [ -n "${OCF_RESKEY_CRM_meta_notify-}" ] && echo "$OCF_RESKEY_CRM_meta_notify"; exit ;;
*)
	check_options "$@"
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

name= value= op=get all= quiet= default= has_default= node= section= usual=
case $tool in
crm_master) name=master-$OCF_RESOURCE_INSTANCE usual=forever ;;
attrd_updater) usual=reboot ;;
esac
while [ $# -gt 0 ]; do
	opt=$1 rest=
	shift
	case $opt in
	--*=*) arg=${opt#*=} opt=${opt%%=*} given=1 ;;
	-[!-]?*) rest=${opt#??}; opt=${opt%"$rest"} arg=$rest given=1 ;; # The rest is a value, or more options.
	-*) arg=${1-} given= ;;
	*) continue ;;
	esac
	took=
	case $tool:$opt in
	*:-n | *:--name | *:--attr-name) name=$arg took=1 ;;
	*:-v | *:--update | *:--attr-value | *:-B | *:--update-both | attrd_updater:-U) value=$arg op=set took=1 ;;
	*:-D | *:--delete | *:--delete-attr) op=delete ;;
	*:-G | *:--query | *:--get-value | attrd_updater:-Q) op=get ;;
	*:-q | *:-Q | *:--quiet) quiet=1 ;;
	attrd_updater:-A | attrd_updater:--all) all=1 ;;
	attrd_updater:-R | attrd_updater:--refresh) op=refresh ;;
	attrd_updater:-d | attrd_updater:-l | attrd_updater:--lifetime) took=1 ;;
	*:-d | *:--default) default=$arg has_default=1 took=1 ;;
	crm_attribute:-p | crm_attribute:--promotion)
		name=master-$OCF_RESOURCE_INSTANCE usual=reboot
		case $arg in "" | -*) ;; *) name=master-$arg took=1 ;; esac ;;
	crm_master:-r | crm_master:--resource) name=master-$arg took=1 ;;
	*:-N | *:--node | *:-U | *:--uname) node=$arg took=1 ;;
	*:-l | *:--lifetime | *:-t | *:--type) section=$arg took=1 ;;
	# These say where and when Pacemaker would store the value in its CIB, or what it would log. They change no answer.
	*:-s | *:--set | *:--set-name | *:-S | *:--section | *:-i | *:--id | *:--attr-id | *:--delay) took=1 ;;
	attrd_updater:-W | attrd_updater:--wait) ;; # Every write waits for the cluster.
	*:-V | *:--verbose | attrd_updater:-p | attrd_updater:--private | *:-z | *:--utilization) ;;
	*) reject "the option $opt" ;;
	esac
	if [ -z "$took" ]; then
		[ -z "$rest" ] || set -- "-$rest" "$@"
	elif [ -z "$given" ] && [ $# -gt 0 ]; then
		shift
	fi
done
[ $op != refresh ] || exit 0
[ -z "$all" ] || [ $op = get ] || reject "--all except in a query"
file=$(printf %s "$name" | tr -c 'A-Za-z0-9_.:-' _)
case $file in "" | .*) echo "$tool: no attribute is named" >&2; exit 64 ;; esac
file=$dir/$file

# What names neither a node nor a lifetime is an attribute of the cluster.
case ${section:-${usual:-${node:+forever}}} in
reboot | status) lifetime=reboot node=${node:-$PICKET_NODE} ;;
forever | nodes) lifetime=forever node=${node:-$PICKET_NODE} ;;
"" | crm_config) lifetime=forever node= ;;
*) reject "the section $section" ;;
esac

if [ -n "$all" ]; then
	[ -z "${PICKET_ASK-}" ] || { ask get-all "$name"; exit; }
	node=$PICKET_NODE
fi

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
