package converttest

import (
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/importer/convert"
)

var allMutations = flag.Bool("all-mutations", false, "run every mutation instead of a sample")

// sampledMutations is roughly how many mutations a run tries unless it is asked for all of them.
const sampledMutations = 300

// Source maps the names of a configuration's files to their contents.
type Source map[string]string

// MutationTest checks that an importer notices every change to its input.
type MutationTest struct {
	Import  func(Source) (convert.Result, error)
	Samples map[string]Source
	// Comment matches the comments of the source syntax, which are not mutated.
	Comment *regexp.Regexp
	// Enums are space-separated sets of words. Each occurrence of a word is replaced with every other word of its set.
	Enums      []string
	Additions  []Addition
	Exemptions []Exemption
	// All runs every mutation instead of a sample.
	All bool
}

// Addition inserts settings after every match of the regular expression After, in the files whose names match File.
type Addition struct {
	File, After string
	// Format renders a setting from its name and its value.
	Format string
	// Settings is a space-separated list of NAME=VALUE|VALUE..., in which "~" stands for a space. Each value is compared
	// with the original source and with the value before it.
	Settings string
}

// Exemption allows the mutations whose descriptions match Pattern to leave the output unchanged. A description has the
// form "SAMPLE/FILE: ENCLOSING LINE > LINE", and the line contains the change as «OLD→NEW».
type Exemption struct{ Pattern, Reason string }

// mutation replaces the bytes of a file between start and end, once with from and once with to.
type mutation struct {
	sample, file string
	start, end   int
	from, to     string
}

// Run fails the test for each mutation that changes neither the generated configuration nor the report and is not
// exempt. A complete run also fails for an exemption that no mutation needs.
func (mt MutationTest) Run(t *testing.T) {
	mutations := mt.mutations()
	step := 1
	if !mt.All && !*allMutations {
		step = len(mutations)/sampledMutations + 1
	}
	patterns := make([]*regexp.Regexp, len(mt.Exemptions))
	for i, e := range mt.Exemptions {
		patterns[i] = regexp.MustCompile(e.Pattern)
	}
	original := map[string]string{}
	for name, source := range mt.Samples {
		if _, err := mt.Import(source); err != nil {
			t.Fatalf("sample %s: %v", name, err)
		}
		original[name] = mt.importOutput(source)
	}
	tried, silent, exempt := 0, 0, make([]int, len(patterns))
	for i := 0; i < len(mutations); i += step {
		m := mutations[i]
		source, before := mt.Samples[m.sample], original[m.sample]
		if m.from != source[m.file][m.start:m.end] {
			before = mt.importOutput(m.apply(source, m.from))
		}
		if tried++; mt.importOutput(m.apply(source, m.to)) != before {
			continue
		}
		description := m.describe(source[m.file])
		if k := slices.IndexFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(description) }); k >= 0 {
			exempt[k]++
		} else {
			silent++
			t.Errorf("silent: %s", description)
		}
	}
	t.Logf("tried %d of %d mutations; %d were silent and not exempt", tried, len(mutations), silent)
	for i, e := range mt.Exemptions {
		t.Logf("%d exempt: %s", exempt[i], e.Reason)
		if step == 1 && exempt[i] == 0 {
			t.Errorf("no mutation needs the exemption %q", e.Pattern)
		}
	}
}

// incidentalOutput matches output that changes with the source even if the importer ignores the change: line numbers, and the
// comments that quote the source in the generated configuration.
var incidentalOutput = regexp.MustCompile(`(?m)\bline \d+|^ *#.*$`)

// importOutput returns the generated configuration and the report, or the error.
func (mt MutationTest) importOutput(source Source) string {
	r, err := mt.Import(source)
	if err != nil {
		return err.Error()
	}
	lines := r.MigrationSteps()
	for _, f := range r.Findings {
		lines = append(lines, string(f.Grade)+" "+f.Sentence())
	}
	slices.Sort(lines)
	return incidentalOutput.ReplaceAllString(r.ClusterFile()+strings.Join(lines, "\n"), "")
}

func (mt MutationTest) mutations() (out []mutation) {
	for _, sample := range slices.Sorted(maps.Keys(mt.Samples)) {
		for _, file := range slices.Sorted(maps.Keys(mt.Samples[sample])) {
			text := mt.Samples[sample][file]
			add := func(start, end int, from, to string) {
				out = append(out, mutation{sample, file, start, end, from, to})
			}
			if mt.Comment != nil {
				text = mt.Comment.ReplaceAllStringFunc(text, func(s string) string { return strings.Repeat(" ", len(s)) })
			}
			for _, at := range token.FindAllStringIndex(text, -1) {
				for _, other := range mt.replacements(text[at[0]:at[1]]) {
					add(at[0], at[1], text[at[0]:at[1]], other)
				}
			}
			for _, a := range mt.Additions {
				a.forEachMutation(file, text, add)
			}
		}
	}
	return out
}

var (
	// token matches a keyword, a name or a value. It includes the bracket of an XML tag so that tags can be skipped.
	token      = regexp.MustCompile(`<?[\w./@#+-]+`)
	lastNumber = regexp.MustCompile(`^(.*?)(\d+)(\D*)$`)
)

// replacements returns other values for a token: a misspelling, the next number, and the other words of its enums.
func (mt MutationTest) replacements(word string) []string {
	if word[0] == '<' || word == "/" {
		return nil
	}
	out := []string{word + "x"}
	if m := lastNumber.FindStringSubmatch(word); m != nil {
		n, _ := strconv.Atoi(m[2])
		out = append(out, m[1]+strconv.Itoa(n+1)+m[3])
	}
	for _, enum := range mt.Enums {
		if words := strings.Fields(enum); slices.Contains(words, word) {
			out = append(out, slices.DeleteFunc(words, func(w string) bool { return w == word })...)
		}
	}
	return out
}

func (a Addition) forEachMutation(file, text string, add func(start, end int, from, to string)) {
	if !regexp.MustCompile(a.File).MatchString(file) {
		return
	}
	for _, at := range regexp.MustCompile(a.After).FindAllStringIndex(text, -1) {
		end := len(strings.TrimRight(text[:at[1]], " \t")) // insert before a comment, which has been blanked out
		for setting := range strings.FieldsSeq(a.Settings) {
			name, values, _ := strings.Cut(strings.ReplaceAll(setting, "~", " "), "=")
			previous := ""
			for value := range strings.SplitSeq(values, "|") {
				added := fmt.Sprintf(a.Format, name, value)
				add(end, end, "", added)
				if previous != "" {
					add(end, end, previous, added)
				}
				previous = added
			}
		}
	}
}

func (m mutation) apply(source Source, replacement string) Source {
	out := maps.Clone(source)
	out[m.file] = source[m.file][:m.start] + replacement + source[m.file][m.end:]
	return out
}

// describe returns the changed line, preceded by the less indented lines that enclose it.
func (m mutation) describe(text string) string {
	indent := func(s string) int { return len(s) - len(strings.TrimLeft(s, " \t")) }
	above := strings.Split(text[:m.start], "\n")
	rest, _, _ := strings.Cut(text[m.end:], "\n")
	line := above[len(above)-1] + "«" + m.from + "→" + m.to + "»" + rest
	depth := indent(line)
	for _, l := range slices.Backward(above[:len(above)-1]) {
		if strings.TrimSpace(l) != "" && indent(l) < depth {
			line, depth = l+" > "+line, indent(l)
		}
	}
	return m.sample + "/" + m.file + ": " + strings.Join(strings.Fields(line), " ")
}
