# Simulates the machine's boot and the service manager, then runs the picket daemon.
K=/etc/picket/knobs
if [ ! -e /run/booted ]; then
	trap 'stopped=1' TERM # stopping the daemon must not interrupt the boot
	: >/run/booted
	mkdir -p $K /etc/picket/ocf
	mount --bind /etc/picket/ocf /usr/lib/ocf
	rm -f /etc/resolv.conf
	echo 'nameserver 192.168.60.53' >/etc/resolv.conf # no machine in the lab has this address
	for i in 1 2 3; do echo "10.20.30.10$i node$i-bmc"; done >>/etc/hosts
	[ -e $K/disk-full ] || rm -f /var/lib/picket/filler
	for f in $K/*.at-boot; do [ -e "$f" ] && sh "$f" >/dev/null 2>&1; done
	# Simulate the journal with a reader of the daemon's output, which a scenario can suspend or kill.
	mkfifo /run/journal
	setsid sh -c 'while :; do cat <>/run/journal & echo $! >/run/journal.pid; wait; sleep 1; done' &
	trap - TERM
	[ -z "${stopped:-}" ] || exit 0
fi
[ -e $K/picket-fails ] && sleep 0.5 && exit 1
exec picket daemon >/run/journal 2>&1
