#!/bin/sh
# An OCF agent.
#COMMON
case $1 in
start)
	[ -x "$PROGRAM" ] || exit 5
	launch
	;;
stop) signal && await ;;
monitor)
	dawdle
	alive || exit 7
	;;
validate-all) [ -x "$PROGRAM" ] || exit 5 ;;
meta-data)
	echo '<?xml version="1.0"?>
<resource-agent name="db"><version>1.0</version><shortdesc lang="en">db</shortdesc><parameters/><actions>
<action name="start" timeout="8s"/><action name="stop" timeout="10s"/><action name="monitor" timeout="2s" interval="1s"/>
<action name="validate-all" timeout="5s"/><action name="meta-data" timeout="5s"/></actions></resource-agent>'
	;;
*) exit 3 ;;
esac
