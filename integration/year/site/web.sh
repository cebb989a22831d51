#!/bin/sh
# An init script whose status action sends a request to the service.
#COMMON
case $1 in
start) launch ;;
stop) signal && await ;;
status)
	dawdle
	once status-unsure-once && exit 4
	alive || exit 3
	/run/picket-lab/bin/ask web
	;;
*) exit 2 ;;
esac
