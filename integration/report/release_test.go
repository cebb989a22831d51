package main

import (
	"io"
	"strings"
	"testing"
)

func TestMissingForRelease(t *testing.T) {
	for _, c := range []struct{ tier, skipped, want string }{
		{},
		{tier: "labs", skipped: "integration/e2e TestCompareFormerOwners"},
		{tier: "vm", skipped: "integration/vmlab TestDRBD", want: "TestDRBD was skipped"},
		{tier: "labs", skipped: "integration/e2e TestUpgrade", want: "TestUpgrade did not pass"},
		{tier: "labs", skipped: "integration/e2e TestPostgreSQLFromRelease/move", want: "Release/move was skipped"},
	} {
		var tiers []*tier
		for _, name := range releaseTiers {
			results := newTier(name)
			record := func(action, label string) {
				pkg, test, _ := strings.Cut(label, " ")
				results.handleEvent(event{Action: action, Package: modulePrefix + pkg, Test: test})
			}
			for _, label := range upgradeTests {
				if name == "labs" {
					record("pass", label)
				}
			}
			if name == c.tier {
				record("skip", c.skipped)
			}
			tiers = append(tiers, results)
		}
		got := strings.Join(missingForRelease(tiers), "\n")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestReleaseRequiresEveryTier(t *testing.T) {
	_, file := recordTier(t, `echo '{"Action":"pass","Package":"p","Test":"T"}'`)
	var out strings.Builder
	code := run(t.Context(), []string{"release", file}, &out, io.Discard)
	if code != 1 || !strings.Contains(out.String(), "1 passed, 0 failed") || !strings.Contains(out.String(), "tier vm did not run") {
		t.Errorf("exit code %d:\n%s", code, &out)
	}
}
