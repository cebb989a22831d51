package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// A seed gives the same year again, whatever its length, and the story reads as it was written.
func TestSeed(t *testing.T) {
	for seed := range uint64(12) {
		s := generate(seed, weeksOfYear)
		if again := generate(seed, 10); !reflect.DeepEqual(again.weeks, s.weeks[:10]) {
			t.Errorf("seed %d gives another year", seed)
		}
		if reflect.DeepEqual(s.weeks[10], generate(seed+1, 11).weeks[10]) {
			t.Errorf("seeds %d and %d give the same", seed, seed+1)
		}
		if read, err := parseStory("year", s.String()); err != nil || !reflect.DeepEqual(read, s) {
			t.Errorf("seed %d is read as another story: %v", seed, err)
		}
	}
}

// Two machines live through the year of the same seed, and through more.
func TestPairStory(t *testing.T) {
	for _, third := range thirds {
		s := forPair(third, 1, weeksOfYear)
		if more := s.events() - generate(1, weeksOfYear).events(); more < weeksOfYear/4 || more > weeksOfYear {
			t.Errorf("%s: %d more events", third, more)
		}
		if read, err := parseStory("year", s.String()); err != nil || !reflect.DeepEqual(read, s) {
			t.Errorf("%s is read as another story: %v", third, err)
		}
	}
}

// Every kind comes up, and families as often as they are reported.
func TestWeights(t *testing.T) {
	count := map[string]int{}
	for seed := range uint64(20) {
		for _, e := range slices.Concat(generate(seed, weeksOfYear).weeks...) {
			count[e.kind]++
		}
	}
	weight, of, all := weights(), map[string]int{}, 0
	for _, f := range families {
		if all += len(f.kinds); weight[f.name] == 0 {
			t.Errorf("no report is of the family %s", f.name)
		}
		for _, k := range f.kinds {
			if of[f.name] += count[k.name]; count[k.name] == 0 {
				t.Errorf("%s never happens", k.name)
			}
			if i := slices.IndexFunc(k.then, func(name string) bool { return kindNamed(name) == nil }); i >= 0 {
				t.Errorf("%s is followed by %s, which is no kind", k.name, k.then[i])
			}
		}
	}
	if all < 60 || len(weight) != len(families) || of["network"] < 2*of["disk"] || of["edit"] < 3*of["clock"] {
		t.Errorf("%d kinds; reported %v, played %v", all, weight, of)
	}
}

func TestParseRefuses(t *testing.T) {
	for text, want := range map[string]string{
		"":                                "has no events",
		"1s crash web owner 0s 0":         "x:1: write witness",
		"week\n1s crush web owner 0s 0":   `x:2: unknown kind "crush"`,
		"week\r\n1s crash web node4 0s 0": `x:2: unknown node "node4"`,
		"week\n1s crash web owner 0s -1":  "x:2: the variant",
		"week\n2s move db same 0s 0\n1s move db same 0s 0": "x:3: 1s is earlier",
	} {
		if _, err := parseStory("x", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// What needs two events shrinks to those, also where they are weeks apart.
func TestShrink(t *testing.T) {
	year := generate(1, 3)
	year.placed = map[string]string{"web": "node2"}
	last := story{placed: year.placed, weeks: year.weeks[2:]}
	for _, first := range []event{year.weeks[2][1], year.weeks[0][2]} {
		second := year.weeks[2][4]
		has := func(s story, e event) bool {
			return slices.ContainsFunc(slices.Concat(s.weeks...), func(x event) bool { x.at = e.at; return x == e })
		}
		got, again := shrink(year, last, 100, func(s story) bool { return has(s, first) && has(s, second) })
		if !again || got.events() != 2 || got.placed != nil || got.weeks[0][0].at > time.Second {
			t.Errorf("shrunk to\n%s", got)
		}
	}
	plays := 0
	if _, again := shrink(year, last, 100, func(story) bool { plays++; return false }); again || plays != 3 {
		t.Errorf("what does not fail again: %v, after %d plays", again, plays)
	}
}
