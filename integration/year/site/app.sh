#!/bin/sh
# A Heartbeat-style resource script, whose stop action does not wait for the service to exit.
#COMMON
case $1 in
start) launch ;;
stop) signal ;;
status)
	dawdle
	if alive; then echo running; else echo stopped; fi
	;;
*) exit 2 ;;
esac
