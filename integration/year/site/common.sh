PID=/run/$NAME.pid
PROGRAM=/etc/picket/opt/$NAME
knob() { [ -e "/etc/picket/knobs/$NAME.$1" ]; }
once() { knob "$1" && rm "/etc/picket/knobs/$NAME.$1"; }
alive() { knob stuck && return 0; [ -s "$PID" ] && read -r pid <"$PID" && [ -e "/proc/$pid" ] && read -r comm <"/proc/$pid/comm" && [ "$comm" = "${NAME}d" ]; }
launch() {
	knob start-fails && echo "cannot read its configuration" >&2 && return 1
	knob start-hangs && sleep 1000
	alive && return 0
	setsid "$PROGRAM" </dev/null >/dev/null 2>&1 &
	until alive; do
		kill -0 $! 2>/dev/null || return 1
		sleep 0.05
	done
}
# signal tells the service to stop, and does not wait for it to exit.
signal() {
	/run/picket-lab/bin/note "$NAME" stop
	knob stop-hangs && sleep 1000
	knob stop-idle && return 0
	knob stuck && return 1
	alive && kill "$pid"
	! knob stop-fails
}
await() { while alive; do sleep 0.1; done; }
# dawdle injects the faults that make a status check slow, produce excessive output or hang.
dawdle() {
	knob status-slow && sleep 1
	knob status-loud && head -c 2000000 /dev/zero | tr '\0' x >&2
	{ knob status-hangs || once status-hangs-once; } && sleep 1000
	:
}
