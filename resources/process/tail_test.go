package process

import "testing"

// TestSummary checks that Summary finds the cause of a failure even if the program prints more lines after it.
func TestSummary(t *testing.T) {
	for _, c := range []struct{ stderr, stdout, want string }{
		{"FATAL: cannot open /srv/ledger.db: Permission denied\n    at Ledger.open (ledger.js:12)\n    at main (main.js:3)\n" +
			"See 'journalctl -u orders' for details.\n", "[FAILED]\n", "FATAL: cannot open /srv/ledger.db: Permission denied"},
		{"Traceback (most recent call last):\n  File \"x.py\", line 3, in <module>\nKeyError: 'port'\n", "", "KeyError: 'port'"},
		{"nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address already in use)\nnginx: configuration file test failed\n", "",
			"nginx: [emerg] bind() to 0.0.0.0:80 failed (98: Address already in use)"},
		{"", "Starting orders: the license has run out\n[FAILED]\n", "Starting orders: the license has run out"},
		{"warning: 3 old files\n", "could not bind port 80\n", "could not bind port 80"},
		{"Exception in thread main: java.io.IOException: boot\n\tat a.b(c)\nCaused by: java.net.BindException: Address in use\n\t... 3 more\n",
			"", "Caused by: java.net.BindException: Address in use"},
		{"[ALERT] cannot bind socket (Address already in use)\n[ALERT] Some protocols failed to start their listeners! Exiting.\n", "",
			"[ALERT] cannot bind socket (Address already in use)"},
		{"[ALERT] parsing [h.cfg:5]: 'bind' expects an address\n[ALERT] Error(s) found in configuration file : h.cfg\n[ALERT] Fatal errors found in configuration.\n", "",
			"[ALERT] parsing [h.cfg:5]: 'bind' expects an address"},
		{"the version is 2.6\nFatal errors found in configuration.\n", "", "Fatal errors found in configuration."},
		{"one\ntwo\n", "three\n", "two"},
		{"two words\nFAILED\n", "", "two words"},
		{"\n", "7\n", "7"},
		{"", "", ""},
	} {
		if got := (Outcome{Stderr: c.stderr, Stdout: c.stdout}).Summary(); got != c.want {
			t.Errorf("%q and %q: %q, want %q", c.stderr, c.stdout, got, c.want)
		}
	}
}
