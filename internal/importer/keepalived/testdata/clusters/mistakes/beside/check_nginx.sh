#!/bin/sh
# starts nginx where it is dead, and gives the address away where that does not help
if ! pidof nginx >/dev/null; then
	systemctl start nginx
	sleep 2
	pidof nginx >/dev/null || systemctl stop keepalived
fi
