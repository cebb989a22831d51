#!/bin/sh
# A script in Heartbeat's style, whose stop returns at once.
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
