package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// analysisCases holds scripts and their expected analysis. In the does field, "begins" stands for
// startsPrograms, "sets" for changesState and "wild" for actsOnUnknownAction.
var analysisCases = map[string]struct {
	text, always, does string
}{
	"killnfsd":       {"#!/bin/sh\nkillall -9 nfsd ; exit 0\n", "killall -9 nfsd", "sets"},
	"firewall":       {"#!/bin/sh\ncase $1 in start) iptables-restore </etc/rules;; esac\n", "", "sets"},
	"transient unit": {"#!/bin/sh\ncase $1 in start) systemd-run /usr/bin/app;; esac\n", "", "sets"},
	"names no shell": {"killall -9 nfsd ; exit 0\n", "killall -9 nfsd", "sets"},
	"with a library": {
		"#!/bin/sh\n. /etc/ha.d/shellfuncs\nkillall -9 nfsd\nexit 0\n",
		"killall -9 nfsd",
		"sets",
	},
	"it says what it is asked": {
		"#!/bin/bash\nlogger \"killnfsd $1\"\nif pidof nfsd; then killall -9 nfsd; fi\n",
		"killall -9 nfsd",
		"sets wild",
	},
	"before it looks": {
		"#!/bin/sh\nCMD=$1\n/etc/init.d/nfs restart\ncase $CMD in start) ;; esac\n",
		"/etc/init.d/nfs restart",
		"begins",
	},
	"in a function": {
		"#!/bin/sh\nclean() { pkill -9 \"$1\"; pkill smbd; }\nclean smbd\n",
		"pkill -9 \"$1\"",
		"sets",
	},
	"a message each time": {
		"#!/bin/sh\necho moved | mail -s 'It moved' root\n",
		"mail -s 'It moved' root",
		"sets",
	},
	"a server each time": {"#!/bin/sh\ncd /opt/app && exec ./run.sh\n", "exec ./run.sh", "begins"},
	"ruby": {
		"#!/usr/bin/env ruby\n# with ARGV it would know\nsystem('killall -9 nfsd')\n",
		"system('killall -9 nfsd')",
		"begins",
	},
	"only at the start":     {"#!/bin/sh\ncase $1 in start) killall -9 nfsd;; esac\n", "", "sets"},
	"only for another word": {"#!/bin/sh\n[ \"$1\" = status ] && exit 3\nkillall -9 nfsd\n", "", "sets wild"},
	"by a variable": {
		"#!/bin/sh\nfor a; do op=$a; done\nif [ $op = stop ]; then umount /mnt; fi\n",
		"",
		"sets wild",
	},
	"by a function": {
		"#!/bin/sh\nmain() { case $1 in stop) killall x;; esac; }\nmain \"$@\"\n",
		"",
		"sets",
	},
	"handed on": {"#!/bin/sh\nmkdir -p /run/x\nexec /opt/x/ctl \"$@\"\n", "", "begins sets wild"},
	"it looks": {
		"#!/bin/sh\npidof nfsd >/dev/null && kill -0 $(pidof nfsd) && echo running\n",
		"",
		"",
	},
	"nothing at all": {"#!/bin/sh\nexit 0\n", "", ""},
	"LSB with a check before": {
		"#!/bin/sh -e\nPATH=/sbin\n. /lib/lsb/init-functions\ntest -x /usr/sbin/x || exit 0\n" +
			"mkdir -p /run/x\ncase \"$1\" in\nstart) start-stop-daemon --start --exec /usr/sbin/x;;\n" +
			"stop) killproc x;;\nesac\n",
		"",
		"begins sets",
	},
	"of init-d-script": {"#!/bin/sh /lib/init/init-d-script\nDAEMON=/usr/sbin/x\n", "", ""},
	"a route": {
		"#!/bin/sh\nIP=/sbin/ip\ncase $2 in start) $IP route add $1 dev eth0;; stop) $IP route del $1;; esac\n",
		"",
		"sets",
	},
	"in the background": {"#!/bin/sh\ncase $1 in start) tail -f /dev/null & ;; esac\n", "", "begins"},
	"python that knows": {
		"#!/usr/bin/python3\nimport os, sys\nif sys.argv[1] == 'start': os.system('x')\n",
		"",
		"begins wild",
	},
	"no script that can be read": {"#!/bin/sh\ncase $1 in\n", "", "begins wild"},
	"it starts for any word": {
		"#!/bin/sh\ncase $1 in stop) pkill x;; status) pidof x;; *) /opt/x/run.sh;; esac\n",
		"",
		"begins sets wild",
	},
	"it restarts for any other word": {
		"#!/bin/sh\nif [ $1 = status ]; then pidof x; else service x restart; fi\n",
		"",
		"sets wild",
	},
	"it says what it knows": {
		"#!/bin/sh\nusage() { echo \"Usage: $0 start|stop\" >&2; exit 2; }\n" +
			"case $1 in start) /opt/x/run.sh;; *) usage;; esac\nexit $?\n",
		"",
		"begins",
	},
	"python that says what it knows": {
		"#!/usr/bin/python3\nimport sys\nif sys.argv[1] not in known: sys.exit('usage: x start|stop')\n",
		"",
		"begins",
	},
	"a function without a name": {"#!/bin/sh\n() kill 1\n", "", "begins wild"},
	"a binary":                  {"\x7fELF\x00", "", "begins wild"},
}

// TestAnalyzeSource checks what the analysis of a script's source finds without running the script.
func TestAnalyzeSource(t *testing.T) {
	for name, c := range analysisCases {
		want := scriptAnalysis{c.always, strings.Contains(c.does, "begins"), strings.Contains(c.does, "sets"),
			strings.Contains(c.does, "wild")}
		if got := analyzeSource([]byte(c.text)); got != want {
			t.Errorf("%s: %+v", name, got)
		}
	}
	// No script that the distribution has installed may be classified as harmful.
	for _, dir := range Dirs() {
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		for _, f := range files {
			if st, err := os.Stat(f); err == nil && st.Mode().IsRegular() && analyzeFile(f).unconditionalCommand != "" {
				t.Errorf("%s: %+v", f, analyzeFile(f))
			}
		}
	}
}

// FuzzText checks that analyzeSource accepts arbitrary input and bounds the length of the command that it
// reports.
func FuzzText(f *testing.F) {
	f.Add([]byte("#!/bin/sh\nx() { y; }\ny() { x; }\nx; for a; do kill $a; done; case $1 in a) [[ $x ]];; esac\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if got := analyzeSource(b); len(got.unconditionalCommand) > 400 {
			t.Errorf("%d bytes", len(got.unconditionalCommand))
		}
	})
}
