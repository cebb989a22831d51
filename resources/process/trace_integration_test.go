//go:build integration

package process

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestIgnoresAction checks which scripts are recognized as ignoring their action, and the cause reported for
// them.
func TestIgnoresAction(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "bash", "perl")
	sv, err := NewSupervisor(Options{Dir: t.TempDir(), Space: fmt.Sprint("deaf-", os.Getpid()), NoCgroup: true})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	on := filepath.Join(dir, "on")
	if err := os.WriteFile(on, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		text  string
		deaf  bool
		lacks string
	}{
		"Debian's skeleton": {"#!/bin/sh\nDAEMON=/nope/appd\n[ -x \"$DAEMON\" ] || exit 0\ncase $1 in status) exit 3;; esac\n", true, ": /nope/appd is not installed on this node"},
		"by if":             {"#!/bin/bash -e\nif ! test -x /nope/appd; then echo 'not installed'; exit 0; fi\ncase $1 in status) exit 3;; esac\n", true, ": /nope/appd is not installed on this node"},
		"switched off":      {"#!/usr/bin/env bash\nENABLED=no\n[ \"$ENABLED\" = yes ] || exit 0\ncase $1 in status) exit 3;; esac\n", true, ""},
		"masked":            {"#!/bin/sh\nstate=masked\n[ \"$state\" = masked ] && exit 0\ncase $1 in status) exit 3;; esac\n", true, ": the systemd unit of the same name is masked (see systemctl unmask)"},
		"a constant":        {"#!/bin/sh\ncase $1 in status) echo running; exit 0;; *) echo usage; exit 2;; esac\n", true, ""},
		"broken":            {"#!/bin/sh\n. /nope/functions\ncase $1 in status) exit 3;; esac\n", true, ""},
		"it looks":          {"#!/bin/sh\ncase $1 in status) [ -e " + on + " ] && exit 0; exit 3;; esac\n", false, ""},
		"it asks another":   {"#!/bin/sh\nctl() { [ $1 = status ]; }\nctl $1 2>/dev/null\nexit 0\n", false, ""},
		"it hides":          {"#!/bin/sh\nexec 2>/dev/null\ncase $1 in status) [ -e " + on + " ];; esac\nexit 0\n", false, ""},
		"it hides a part": {
			"#!/bin/sh\ncase $1 in status) { [ -e " + on + " ]; } 2>/dev/null && exit 0; exit 3;; esac\n",
			false,
			"",
		},
		"it reads": {
			"#!/bin/bash\ncase $1 in status) case $(<" + on + ") in '') exit 0;; esac; exit 3;; esac\n",
			false,
			"",
		},
		"no exit":  {"#!/bin/sh\ncase $1 in status) echo OK;; esac\n", true, ""},
		"no shell": {"#!/usr/bin/perl\nexit 0;\n", true, ""},
		"no shell, and it looks": {
			"#!/usr/bin/perl\nexit($ARGV[0] eq 'status' ? 0 : 2);\n",
			false,
			"",
		},
	} {
		path := filepath.Join(dir, "script")
		if err := proctest.WriteExecutable(path, []byte(c.text), 0o755); err != nil {
			t.Fatal(err)
		}
		trace, ignoresAction := sv.IgnoresAction(wait.Context(t, time.Minute),
			Job{Resource: "x", Action: "status", Path: path, Args: []string{"status"}, Env: []string{"PATH=" + SearchPath}})
		if ignoresAction != c.deaf || ignoresAction && trace.CauseSuffix() != c.lacks {
			t.Errorf("%s: unexpected result: ignoresAction = %v, CauseSuffix() = %q; trace %q", name, ignoresAction, trace.CauseSuffix(), trace)
		}
	}
	if tr, message := splitTrace("+ a=1\nhello\n++ hostname\n+ [ status = start ]\n"); !slices.Equal(tr,
		[]string{"a=1", "hostname", "[ ACTION = ACTION ]"}) ||
		message != "hello\n" {
		t.Errorf("%q %q", tr, message)
	}
}
