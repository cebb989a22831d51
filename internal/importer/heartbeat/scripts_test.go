package heartbeat

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestClassifyScript checks which scripts are considered safe for status checks, and that the others are
// omitted or reported.
func TestClassifyScript(t *testing.T) {
	const acts = "case \"$1\" in\nstart) a ;;\nstop) b ;;\n"
	for text, want := range map[string]scriptBehavior{
		"killall -9 nfsd ; exit 0":                                          scriptIgnoresAction,
		"#!/bin/sh\n# start: $1\nroute add default gw 10.1.0.1\n":           scriptIgnoresAction,
		"#!/bin/bash\n" + acts + "esac\nexit 0\n":                           scriptLacksStatus,
		acts + "status) exit 0 ;;\nesac\n":                                  scriptLacksStatus,
		acts + "status)\n  ;;\nesac\n":                                      scriptLacksStatus,
		acts + "status) pgrep x && echo running || echo stopped ;;\nesac\n": scriptUsable,
		acts + "*) /etc/init.d/x $1 ;;\nesac\n":                             scriptUsable,
		"#!/bin/sh\n/etc/init.d/x $1\n":                                     scriptUsable,
		"exec /etc/init.d/x \"$@\"\n":                                       scriptUsable,
		". /etc/ha.d/shellfuncs\nrun\n":                                     scriptUsable,
		"import sys\nif sys.argv[1] == 'status': print('running')\n":        scriptUsable,
		". /etc/ha.d/shellfuncs\n" + acts + "esac\n":                        scriptLacksStatus,
		"#!/bin/sh\n": scriptUsable,
		"\x7fELF\x00": scriptUsable,
		"":            scriptUsable,
	} {
		if got := classifyScript(text); got != want {
			t.Errorf("%d, not %d: %s", got, want, text)
		}
	}
	r, err := Import(Files{
		HACF: []byte("node a b\nbcast eth0\n"), Resources: []byte("a 10.1.0.1/24/eth0 killnfsd gateway db\n"),
		Scripts: map[string][]byte{
			"gateway": []byte("route add x\n"), "db": []byte(acts + "esac\n"), "killnfsd": []byte("x\n"),
		},
	}, Options{})
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(r.ClusterFile(), "resource.d/killnfsd") || strings.Contains(r.ClusterFile(), "resource.d/gateway") ||
		!strings.Contains(r.ClusterFile(), "script: /etc/ha.d/resource.d/db\n") {
		t.Error(r.ClusterFile())
	}
	findings := converttest.FormatFindings(r)
	for _, want := range []string{
		"killnfsd was not imported, because it ignores its action", "gateway was not imported, because it ignores its action",
		"db has no working 'status'",
	} {
		if !strings.Contains(findings, want) {
			t.Errorf("the findings do not say %q:\n%s", want, findings)
		}
	}
}
