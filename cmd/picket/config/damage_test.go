package config

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

var damageSeed = flag.Uint64("damage-seed", 1, "the seed by which TestTwoSlips chooses")

// parts is a line of a good file: its indentation, "- " or nothing, its key, and what follows the colon.
type parts struct{ indent, dash, key, rest string }

var partsOfLine = regexp.MustCompile(`^( *)(- )?([\w.-]+):( .*|)$`)

func (p parts) String() string { return p.indent + p.dash + p.key + ":" + p.rest }

// value is the rest without its comment.
func (p parts) value() string {
	v, _ := comment(p.rest)
	return strings.TrimSpace(v)
}

// slip is a mistake in one line. It returns what stands there instead, or "" where it cannot be made.
type slip struct {
	name string
	make func(p parts) string
}

func when(can bool, text string) string {
	if can {
		return text
	}
	return ""
}

func indented(by int) slip {
	return slip{fmt.Sprintf("indent %+d", by), func(p parts) string {
		return when(len(p.indent)+by >= 0, strings.Repeat(" ", max(len(p.indent)+by, 0))+strings.TrimLeft(p.String(), " "))
	}}
}

// otherWords are keys as Pacemaker, keepalived and habit spell them.
var otherWords = map[string]string{
	"ip": "virtual_ipaddress", "interface": "nic", "type": "fstype", "filesystem": "directory", "fence": "stonith",
	"systemd": "service", "with": "colocation", "after": "order", "cluster": "cluster-name", "params": "instance_attributes",
	"resources": "primitives", "ping": "host_list", "start_timeout": "start-timeout", "on_fail": "on-fail",
}

var slips = []slip{
	indented(1), indented(2), indented(4), indented(-1), indented(-2), indented(-4),
	{"a tab for the indent", func(p parts) string { return when(p.indent != "", "\t"+p.String()[len(p.indent):]) }},
	{"a tab more", func(p parts) string { return "\t" + p.String() }},
	{"no colon", func(p parts) string { return p.indent + p.dash + p.key + p.rest }},
	{"= for the colon", func(p parts) string { return when(p.value() != "", p.indent+p.dash+p.key+" ="+p.rest) }},
	{"; for the colon", func(p parts) string { return p.indent + p.dash + p.key + ";" + p.rest }},
	{"no blank after the colon", func(p parts) string {
		return when(p.value() != "", p.indent+p.dash+p.key+":"+strings.TrimLeft(p.rest, " "))
	}},
	{"no blank after the dash", func(p parts) string { return when(p.dash != "", p.indent+"-"+p.key+":"+p.rest) }},
	{"no dash", func(p parts) string { return when(p.dash != "", p.indent+p.key+":"+p.rest) }},
	{"a blank for the dash", func(p parts) string { return when(p.dash != "", p.indent+"  "+p.key+":"+p.rest) }},
	{"a dash before the key", func(p parts) string { return when(p.dash == "", p.indent+"- "+p.key+":"+p.rest) }},
	{"a dash in the indent", func(p parts) string {
		return when(p.dash == "" && p.indent != "", strings.TrimPrefix(p.indent, "  ")+"- "+p.key+":"+p.rest)
	}},
	{"braces for a list", func(p parts) string {
		return when(flat(p.value(), "[]"), strings.NewReplacer("[", "{", "]", "}").Replace(p.String()))
	}},
	{"brackets for a mapping", func(p parts) string {
		return when(flat(p.value(), "{}"), strings.NewReplacer("{", "[", "}", "]").Replace(p.String()))
	}},
	{"no closing bracket", func(p parts) string {
		v := p.value()
		return when(flat(v, "[]") || flat(v, "{}"), strings.Replace(p.String(), v, v[:max(len(v)-1, 0)], 1))
	}},
	{"no closing quote", func(p parts) string {
		v := p.value()
		return when(v != "" && !strings.ContainsAny(v, `"'[{`), strings.Replace(p.String(), ": "+v, `: "`+v, 1))
	}},
	{"another word", func(p parts) string {
		return when(otherWords[p.key] != "", p.indent+p.dash+otherWords[p.key]+":"+p.rest)
	}},
	{"letters swapped", func(p parts) string {
		k := p.key
		if keyHomes[k] == "" || len(k) < 5 {
			return ""
		}
		return p.indent + p.dash + k[:2] + k[3:4] + k[2:3] + k[4:] + ":" + p.rest
	}},
	{"twice", func(p parts) string { return when(p.value() != "" && p.dash == "", p.String()+"\n"+p.String()) }},
}

// flat reports whether a value stands in a pair of brackets, and holds no others.
func flat(v, pair string) bool {
	return len(v) >= 2 && v[0] == pair[0] && v[len(v)-1] == pair[1] && !strings.ContainsAny(v[1:len(v)-1], "[]{}")
}

// sample is a good file.
type sample struct {
	name  string
	lines []string
	means state.Config
}

func samples(t *testing.T) (out []sample) {
	for _, f := range append(files(t, "../../../examples/*.yaml"), "testdata/blocks.yaml") {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		c, _ := meaning(t, string(b))
		out = append(out, sample{filepath.Base(f), strings.Split(string(b), "\n"), c})
	}
	return out
}

// spoil makes a slip in the line with an index, and reports whether it can be made there.
func (s slip) spoil(lines []string, i int) bool {
	m := partsOfLine.FindStringSubmatch(lines[i])
	if m == nil {
		return false
	}
	text := s.make(parts{m[1], m[2], m[3], m[4]})
	if text != "" {
		lines[i] = text
	}
	return text != ""
}

var (
	printedLines = regexp.MustCompile(`(?m)^replace lines? (\d+)(?: to (\d+))? with:\n`)
	removeLine   = regexp.MustCompile(`(?m)^c\.yaml:(\d+):.*; remove this line`)
)

// follow does what a message prints, to the letter: it pastes lines, and removes them. It reports whether there was
// anything to do.
func follow(text, message string) (string, bool) {
	lines := strings.Split(text, "\n")
	for _, m := range printedLines.FindAllStringSubmatchIndex(message, -1) {
		first, _ := strconv.Atoi(message[m[2]:m[3]])
		last := first
		if m[4] >= 0 {
			last, _ = strconv.Atoi(message[m[4]:m[5]])
		}
		copy(lines[first-1:last], strings.Split(message[m[1]:], "\n"))
	}
	for _, m := range slices.Backward(removeLine.FindAllStringSubmatch(message, -1)) {
		n, _ := strconv.Atoi(m[1])
		lines = slices.Delete(lines, n-1, n)
	}
	mended := strings.Join(lines, "\n")
	return mended, mended != text
}

// outcome is what became of a damaged file.
type outcome string

const (
	sameResult outcome = "read as it was meant"
	mended     outcome = "right line, and mended by its remedy"
	told       outcome = "right line, remedy in words"
	otherFile  outcome = "a valid file that says something else"
	wrongLine  outcome = "WRONG LINE"
	noHelp     outcome = "REMEDY FAILS"
)

// judge reads a damaged file. at are the lines that a message may name.
func (s sample) judge(text string, at ...int) (outcome, error) {
	read := func(text string) (bool, error) {
		c, err := ParseCluster("c.yaml", []byte(text))
		c.Config.Source = ""
		return reflect.DeepEqual(c.Config, s.means), err
	}
	same, err := read(text)
	var all *Errors
	switch {
	case same:
		return sameResult, nil
	case !errors.As(err, &all):
		return otherFile, err
	case slices.ContainsFunc(all.Diags, func(d Diag) bool { return !slices.Contains(at, d.Line) }):
		return wrongLine, err
	}
	text, did := follow(text, err.Error())
	if !did {
		return told, err
	}
	if text == strings.Join(s.lines, "\n") {
		return mended, err // to the byte
	}
	if same, again := read(text); !same {
		return noHelp, errors.Join(err, again)
	}
	return mended, err
}

// sampled reports whether case n of an exhaustive test runs: every case in the slow tier, and otherwise one in five.
func sampled(n int) bool { return tier.Slow || n%5 == 0 }

// TestEverySlip makes every slip in every line of the examples. The file means the same, or every message names that
// line, and the file means the same once the printed remedy is followed. -v counts the outcomes.
func TestEverySlip(t *testing.T) {
	t.Parallel()
	count := map[outcome]int{}
	for _, s := range samples(t) {
		for i := range s.lines {
			for k, x := range slips {
				lines := slices.Clone(s.lines)
				if !sampled(i+k) || !x.spoil(lines, i) {
					continue
				}
				got, err := s.judge(strings.Join(lines, "\n"), i+1, i+1+strings.Count(lines[i], "\n"))
				count[got]++
				if got != sameResult && got != mended {
					t.Errorf("%s:%d, %s: %s\n%s\n%v", s.name, i+1, x.name, got, lines[i], err)
				}
			}
		}
	}
	for _, o := range slices.Sorted(maps.Keys(count)) {
		t.Logf("%5d %s", count[o], o)
	}
}

// TestTwoSlips makes two slips in a file. Following the remedies, again and again, ends in a file that means the same or
// at a message without lines to paste: never in a file that says something else.
func TestTwoSlips(t *testing.T) {
	t.Parallel()
	random, all := rand.New(rand.NewPCG(*damageSeed, 0)), samples(t)
	const runs = 500
	whole := 0
	for n := 0; n < runs; {
		s := all[random.IntN(len(all))]
		lines := slices.Clone(s.lines)
		i, j := random.IntN(len(lines)), random.IntN(len(lines))
		if i == j || !slips[random.IntN(len(slips))].spoil(lines, i) || !slips[random.IntN(len(slips))].spoil(lines, j) {
			continue
		}
		n++
		text := strings.Join(lines, "\n")
		for did, round := true, 0; did; round++ {
			c, err := ParseCluster("c.yaml", []byte(text))
			if c.Config.Source = ""; err == nil && reflect.DeepEqual(c.Config, s.means) {
				whole++
				break
			}
			if err == nil && round == 0 {
				break // the slips made another valid file
			}
			if err == nil || round > 4 {
				t.Errorf("%s with\n%d: %s\n%d: %s\nends as\n%s\n%v", s.name, i+1, lines[i], j+1, lines[j], text, err)
				break
			}
			text, did = follow(text, err.Error())
		}
	}
	t.Logf("%d of %d files were mended by pasting alone", whole, runs)
	if whole < runs*9/10 {
		t.Errorf("only %d of %d files were mended by pasting alone", whole, runs)
	}
}
