package drbd

import "testing"

func TestModuleVersion(t *testing.T) {
	for text, want := range map[string]struct{ isV9, isKnown bool }{
		"version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 9.1ABC\n":           {false, true},
		"version: 9.2.12 (api:2/proto:118-122) (compat 8.4)\n":                 {true, true},
		"version: 8.4.11 (api:1/proto:86-123) (compat 8.4) core: 9.3.5\nGIT\n": {true, true},
		"version: 8.4.11 (api:1/proto:86-130) (compat 8.4) core: 10.0.1\n":     {true, false},
		"version: 8.5.0 (api:1/proto:86-101)\n":                                {true, false},
		"":                                                                     {true, false},
	} {
		if got := parseModuleVersion(text); got.isV9 != want.isV9 || (got.warning == "") != want.isKnown {
			t.Errorf("%q gives %+v, want %+v", text, got, want)
		}
	}
}
