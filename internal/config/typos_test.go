package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/tier"
)

// lineParts is a line of a valid file, split into its indentation, its dash ("- " or empty), its key, and the
// text after the colon.
type lineParts struct{ indent, dash, key, rest string }

var linePartsPattern = regexp.MustCompile(`^( *)(- )?([\w.-]+):( .*|)$`)

func (p lineParts) String() string { return p.indent + p.dash + p.key + ":" + p.rest }

// value returns the text after the colon, without its comment.
func (p lineParts) value() string {
	return strings.TrimSpace(stripUnquotedComment(p.rest))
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
		if allKeys.places[k] == "" || len(k) < 5 {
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
	for _, f := range append(globFiles(t, "../../examples/*.yaml"), "testdata/blocks.yaml") {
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

// isSampled reports whether case n of an exhaustive test should run. The slow tier runs every case, and other
// tiers run one in 13.
func isSampled(n int) bool { return tier.Slow || n%13 == 0 }

// TestEveryTypo makes every typo in every line of the examples. The file must keep its meaning or be refused with a
// position, which is nearly always within two lines of the typo.
func TestEveryTypo(t *testing.T) {
	t.Parallel()
	refused, near := 0, 0
	for _, s := range loadSamples(t) {
		for i := range s.lines {
			for k, x := range typos {
				lines := slices.Clone(s.lines)
				if !isSampled(i+k) || !x.applyTo(lines, i) {
					continue
				}
				c, err := ParseCluster("c.yaml", []byte(strings.Join(lines, "\n")))
				c.Config.Source = ""
				all, isRefused := errors.AsType[*Errors](err)
				if isRefused && all.Diags[0].Line == 0 || !isRefused && !reflect.DeepEqual(c.Config, s.config) {
					t.Errorf("%s:%d, %s: the file is misread, or refused without a position\n%s\n%v", s.name, i+1, x.name, lines[i], err)
				}
				if !isRefused {
					continue
				}
				refused++
				if slices.ContainsFunc(all.Diags, func(d Diag) bool { return d.Line >= i-1 && d.Line <= i+3 }) {
					near++
				}
			}
		}
	}
	if t.Logf("%d of %d refusals name a line near the typo", near, refused); near < refused*9/10 {
		t.Error("too many refusals name another line")
	}
}
