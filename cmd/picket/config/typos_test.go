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

var damageSeed = flag.Uint64("damage-seed", 1, "the seed by which TestTwoTypos chooses")

// lineParts is a line of a valid file, split into its indentation, its dash ("- " or empty), its key, and the
// text after the colon.
type lineParts struct{ indent, dash, key, rest string }

var linePartsPattern = regexp.MustCompile(`^( *)(- )?([\w.-]+):( .*|)$`)

func (p lineParts) String() string { return p.indent + p.dash + p.key + ":" + p.rest }

// value returns the text after the colon, without its comment.
func (p lineParts) value() string {
	v, _ := splitComment(p.rest)
	return strings.TrimSpace(v)
}

// typo is a kind of mistake in one line. Its make function returns the damaged line, or "" if the mistake does
// not apply to that line.
type typo struct {
	name string
	make func(p lineParts) string
}

func textIf(can bool, text string) string {
	if can {
		return text
	}
	return ""
}

func indentTypo(by int) typo {
	return typo{fmt.Sprintf("indent %+d", by), func(p lineParts) string {
		return textIf(len(p.indent)+by >= 0, strings.Repeat(" ", max(len(p.indent)+by, 0))+strings.TrimLeft(p.String(), " "))
	}}
}

// foreignSpellings maps picket's keys to the names that Pacemaker, keepalived or habit suggest.
var foreignSpellings = map[string]string{
	"ip": "virtual_ipaddress", "interface": "nic", "type": "fstype", "filesystem": "directory", "fence": "stonith",
	"systemd": "service", "with": "colocation", "after": "order", "cluster": "cluster-name", "params": "instance_attributes",
	"resources": "primitives", "ping": "host_list", "start_timeout": "start-timeout", "on_fail": "on-fail",
}

var typos = []typo{
	indentTypo(1), indentTypo(2), indentTypo(4), indentTypo(-1), indentTypo(-2), indentTypo(-4),
	{"a tab for the indent", func(p lineParts) string { return textIf(p.indent != "", "\t"+p.String()[len(p.indent):]) }},
	{"a tab more", func(p lineParts) string { return "\t" + p.String() }},
	{"no colon", func(p lineParts) string { return p.indent + p.dash + p.key + p.rest }},
	{"= for the colon", func(p lineParts) string { return textIf(p.value() != "", p.indent+p.dash+p.key+" ="+p.rest) }},
	{"; for the colon", func(p lineParts) string { return p.indent + p.dash + p.key + ";" + p.rest }},
	{"no blank after the colon", func(p lineParts) string {
		return textIf(p.value() != "", p.indent+p.dash+p.key+":"+strings.TrimLeft(p.rest, " "))
	}},
	{"no blank after the dash", func(p lineParts) string { return textIf(p.dash != "", p.indent+"-"+p.key+":"+p.rest) }},
	{"no dash", func(p lineParts) string { return textIf(p.dash != "", p.indent+p.key+":"+p.rest) }},
	{"a blank for the dash", func(p lineParts) string { return textIf(p.dash != "", p.indent+"  "+p.key+":"+p.rest) }},
	{"a dash before the key", func(p lineParts) string { return textIf(p.dash == "", p.indent+"- "+p.key+":"+p.rest) }},
	{"a dash in the indent", func(p lineParts) string {
		return textIf(p.dash == "" && p.indent != "", strings.TrimPrefix(p.indent, "  ")+"- "+p.key+":"+p.rest)
	}},
	{"braces for a list", func(p lineParts) string {
		return textIf(isFlatCollection(p.value(), "[]"), strings.NewReplacer("[", "{", "]", "}").Replace(p.String()))
	}},
	{"brackets for a mapping", func(p lineParts) string {
		return textIf(isFlatCollection(p.value(), "{}"), strings.NewReplacer("{", "[", "}", "]").Replace(p.String()))
	}},
	{"no closing bracket", func(p lineParts) string {
		v := p.value()
		return textIf(isFlatCollection(v, "[]") || isFlatCollection(v, "{}"), strings.Replace(p.String(), v, v[:max(len(v)-1, 0)], 1))
	}},
	{"no closing quote", func(p lineParts) string {
		v := p.value()
		return textIf(v != "" && !strings.ContainsAny(v, `"'[{`), strings.Replace(p.String(), ": "+v, `: "`+v, 1))
	}},
	{"another word", func(p lineParts) string {
		return textIf(foreignSpellings[p.key] != "", p.indent+p.dash+foreignSpellings[p.key]+":"+p.rest)
	}},
	{"letters swapped", func(p lineParts) string {
		k := p.key
		if misplacedKeyAdvice[k] == "" || len(k) < 5 {
			return ""
		}
		return p.indent + p.dash + k[:2] + k[3:4] + k[2:3] + k[4:] + ":" + p.rest
	}},
	{"twice", func(p lineParts) string { return textIf(p.value() != "" && p.dash == "", p.String()+"\n"+p.String()) }},
}

// isFlatCollection reports whether v is enclosed in the given pair of brackets and contains no other brackets.
func isFlatCollection(v, pair string) bool {
	return len(v) >= 2 && v[0] == pair[0] && v[len(v)-1] == pair[1] && !strings.ContainsAny(v[1:len(v)-1], "[]{}")
}

// sample is a valid file together with its parsed configuration.
type sample struct {
	name   string
	lines  []string
	config state.Config
}

func loadSamples(t *testing.T) (out []sample) {
	for _, f := range append(globFiles(t, "../../../examples/*.yaml"), "testdata/blocks.yaml") {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		c, _ := parseValid(t, string(b))
		out = append(out, sample{filepath.Base(f), strings.Split(string(b), "\n"), c})
	}
	return out
}

// applyTo makes the mistake in lines[i], in place, and reports whether it applies to that line.
func (s typo) applyTo(lines []string, i int) bool {
	m := linePartsPattern.FindStringSubmatch(lines[i])
	if m == nil {
		return false
	}
	text := s.make(lineParts{m[1], m[2], m[3], m[4]})
	if text != "" {
		lines[i] = text
	}
	return text != ""
}

var (
	replaceLinesPattern = regexp.MustCompile(`(?m)^replace lines? (\d+)(?: to (\d+))? with:\n`)
	removeLinePattern   = regexp.MustCompile(`(?m)^c\.yaml:(\d+):.*; remove this line`)
)

// applyAdvice follows a printed error message literally: it pastes the replacement lines and deletes the lines
// that the message says to remove. It reports whether the text changed.
func applyAdvice(text, message string) (string, bool) {
	lines := strings.Split(text, "\n")
	for _, m := range replaceLinesPattern.FindAllStringSubmatchIndex(message, -1) {
		first, _ := strconv.Atoi(message[m[2]:m[3]])
		last := first
		if m[4] >= 0 {
			last, _ = strconv.Atoi(message[m[4]:m[5]])
		}
		copy(lines[first-1:last], strings.Split(message[m[1]:], "\n"))
	}
	for _, m := range slices.Backward(removeLinePattern.FindAllStringSubmatch(message, -1)) {
		n, _ := strconv.Atoi(m[1])
		lines = slices.Delete(lines, n-1, n)
	}
	edited := strings.Join(lines, "\n")
	return edited, edited != text
}

// outcome classifies the result of parsing a damaged file and following the advice.
type outcome string

const (
	outcomeUnchanged    outcome = "read as it was meant"
	outcomeCorrected    outcome = "right line, and mended by its remedy"
	outcomeAdviceOnly   outcome = "right line, remedy in words"
	outcomeOtherMeaning outcome = "a valid file that says something else"
	outcomeWrongLine    outcome = "WRONG LINE"
	outcomeAdviceFails  outcome = "REMEDY FAILS"
)

// classify parses text, a damaged version of s, follows any advice, and returns the outcome. at lists the lines
// that the messages may refer to.
func (s sample) classify(text string, at ...int) (outcome, error) {
	read := func(text string) (bool, error) {
		c, err := ParseCluster("c.yaml", []byte(text))
		c.Config.Source = ""
		return reflect.DeepEqual(c.Config, s.config), err
	}
	same, err := read(text)
	var all *Errors
	switch {
	case same:
		return outcomeUnchanged, nil
	case !errors.As(err, &all):
		return outcomeOtherMeaning, err
	case slices.ContainsFunc(all.Diags, func(d Diag) bool { return !slices.Contains(at, d.Line) }):
		return outcomeWrongLine, err
	}
	text, did := applyAdvice(text, err.Error())
	if !did {
		return outcomeAdviceOnly, err
	}
	if text == strings.Join(s.lines, "\n") {
		return outcomeCorrected, err // The original text is restored exactly, so there is no need to parse it.
	}
	if same, again := read(text); !same {
		return outcomeAdviceFails, errors.Join(err, again)
	}
	return outcomeCorrected, err
}

// isSampled reports whether case n of an exhaustive test should run. The slow tier runs every case, and other
// tiers run one in 13.
func isSampled(n int) bool { return tier.Slow || n%13 == 0 }

// TestEveryTypo makes every typo in every line of the examples. Either the meaning of the file must be
// unchanged, or every message must refer to the damaged line and following the printed advice must restore the
// meaning. With -v, the test prints the count of each outcome.
func TestEveryTypo(t *testing.T) {
	t.Parallel()
	count := map[outcome]int{}
	for _, s := range loadSamples(t) {
		for i := range s.lines {
			for k, x := range typos {
				lines := slices.Clone(s.lines)
				if !isSampled(i+k) || !x.applyTo(lines, i) {
					continue
				}
				got, err := s.classify(strings.Join(lines, "\n"), i+1, i+1+strings.Count(lines[i], "\n"))
				count[got]++
				if got != outcomeUnchanged && got != outcomeCorrected {
					t.Errorf("%s:%d, %s: %s\n%s\n%v", s.name, i+1, x.name, got, lines[i], err)
				}
			}
		}
	}
	for _, o := range slices.Sorted(maps.Keys(count)) {
		t.Logf("%5d %s", count[o], o)
	}
}

// TestTwoTypos makes two random typos in a file and follows the advice repeatedly. It checks that this ends
// either with the original meaning or at a message with no lines to paste, and never with a valid file that
// means something else.
func TestTwoTypos(t *testing.T) {
	t.Parallel()
	random, all := rand.New(rand.NewPCG(*damageSeed, 0)), loadSamples(t)
	const runs = 500
	recovered := 0
	for n := 0; n < runs; {
		s := all[random.IntN(len(all))]
		lines := slices.Clone(s.lines)
		i, j := random.IntN(len(lines)), random.IntN(len(lines))
		if i == j || !typos[random.IntN(len(typos))].applyTo(lines, i) || !typos[random.IntN(len(typos))].applyTo(lines, j) {
			continue
		}
		n++
		text := strings.Join(lines, "\n")
		for did, round := true, 0; did; round++ {
			c, err := ParseCluster("c.yaml", []byte(text))
			if c.Config.Source = ""; err == nil && reflect.DeepEqual(c.Config, s.config) {
				recovered++
				break
			}
			if err == nil && round == 0 {
				break // The typos themselves produced a different valid file.
			}
			if err == nil || round > 4 {
				t.Errorf("%s with the typos\n%d: %s\n%d: %s\nwas not fixed by the suggestions; result:\n%s\n%v", s.name, i+1, lines[i], j+1, lines[j], text, err)
				break
			}
			text, did = applyAdvice(text, err.Error())
		}
	}
	t.Logf("%d of %d files were fixed just by pasting the suggestions", recovered, runs)
	if recovered < runs*9/10 {
		t.Errorf("only %d of %d files were fixed just by pasting the suggestions", recovered, runs)
	}
}
