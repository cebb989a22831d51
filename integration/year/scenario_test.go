package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestGenerateYearIsDeterministic checks that a seed yields the same weeks regardless of the length of the
// year, and that a printed scenario parses to the same value.
func TestGenerateYearIsDeterministic(t *testing.T) {
	for seed := range uint64(12) {
		s := generateYear(seed, weeksPerYear)
		if again := generateYear(seed, 10); !reflect.DeepEqual(again.weeks, s.weeks[:10]) {
			t.Errorf("seed %d gives another year", seed)
		}
		if reflect.DeepEqual(s.weeks[10], generateYear(seed+1, 11).weeks[10]) {
			t.Errorf("seeds %d and %d generate the same week", seed, seed+1)
		}
		if read, err := parseScenario("year", s.String()); err != nil || !reflect.DeepEqual(read, s) {
			t.Errorf("seed %d is read as another scenario: %v", seed, err)
		}
	}
}

// TestGeneratePairYear checks that a two-node year has more events than the three-node year of the same seed,
// and that it survives printing and parsing.
func TestGeneratePairYear(t *testing.T) {
	for _, witnessKind := range witnessKinds {
		s := generateTwoNodeYear(witnessKind, 1, weeksPerYear)
		if more := s.countEvents() - generateYear(1, weeksPerYear).countEvents(); more < weeksPerYear/4 || more > weeksPerYear {
			t.Errorf("%s: the two-node year has %d additional events, want between 0.25 and 1 per week", witnessKind, more)
		}
		if read, err := parseScenario("year", s.String()); err != nil || !reflect.DeepEqual(read, s) {
			t.Errorf("%s: the scenario changed when it was printed and parsed: %v", witnessKind, err)
		}
	}
}

// TestFamilyWeights checks that every kind is drawn, and that frequently reported families are drawn more
// often.
func TestFamilyWeights(t *testing.T) {
	count := map[string]int{}
	for seed := range uint64(20) {
		for _, e := range slices.Concat(generateYear(seed, weeksPerYear).weeks...) {
			count[e.kind]++
		}
	}
	weight, perFamily, all := familyWeights(), map[string]int{}, 0
	for _, f := range families {
		if all += len(f.kinds); weight[f.name] == 0 {
			t.Errorf("the event family %s has weight 0", f.name)
		}
		for _, k := range f.kinds {
			if perFamily[f.name] += count[k.name]; count[k.name] == 0 {
				t.Errorf("the event kind %s is never generated", k.name)
			}
			if i := slices.IndexFunc(k.followUps, func(name string) bool { return findKind(name) == nil }); i >= 0 {
				t.Errorf("%s has the follow-up %s, which is not a known event kind", k.name, k.followUps[i])
			}
		}
	}
	if all < 60 || len(weight) != len(families) || perFamily["network"] < 2*perFamily["disk"] || perFamily["edit"] < 3*perFamily["clock"] {
		t.Errorf("too few event kinds or a skewed distribution: %d kinds, family weights %v, generated %v", all, weight, perFamily)
	}
}

func TestParseScenarioErrors(t *testing.T) {
	for text, want := range map[string]string{
		"":                                "has no events",
		"1s crash web owner 0s 0":         "x:1: write witness",
		"week\n1s crush web owner 0s 0":   `x:2: unknown kind "crush"`,
		"week\r\n1s crash web node4 0s 0": `x:2: unknown node "node4"`,
		"week\n1s crash web owner 0s -1":  "x:2: the variant",
		"week\n2s move db same 0s 0\n1s move db same 0s 0": "x:3: 1s is earlier",
	} {
		if _, err := parseScenario("x", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestShrink checks that a failure that needs two events shrinks to those two, even if they are in different
// weeks.
func TestShrink(t *testing.T) {
	year := generateYear(1, 3)
	year.placement = map[string]string{"web": "node2"}
	last := scenario{placement: year.placement, weeks: year.weeks[2:]}
	for _, first := range []event{year.weeks[2][1], year.weeks[0][2]} {
		second := year.weeks[2][4]
		has := func(s scenario, e event) bool {
			return slices.ContainsFunc(slices.Concat(s.weeks...), func(x event) bool { x.at = e.at; return x == e })
		}
		got, reproduced := shrink(year, last, 100, func(s scenario) bool { return has(s, first) && has(s, second) })
		if !reproduced || got.countEvents() != 2 || got.placement != nil || got.weeks[0][0].at > time.Second {
			t.Errorf("shrink did not reproduce the failure with a minimal scenario of two events; got\n%s", got)
		}
	}
	plays := 0
	if _, reproduced := shrink(year, last, 100, func(scenario) bool { plays++; return false }); reproduced || plays != 3 {
		t.Errorf("shrink of a failure that does not recur: reproduced = %v after %d runs, want false after 3", reproduced, plays)
	}
}
