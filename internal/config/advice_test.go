package config

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

var (
	// proposalPattern matches the words with which a message introduces text to type. The capture group matches
	// if that text is only an example.
	proposalPattern = regexp.MustCompile(`\b(?:did you mean|write(?: the unit:| it as)?|use|add|give it|(such as|for example|as in)) `)
	// literalPattern matches one piece of text to type: quoted text, a bracketed value, ipmitool options or a
	// single word. The last group captures the conjunction before the next piece.
	literalPattern = regexp.MustCompile(`^(?:'([^']+)'|([\[{].*?[\]}])|(-I lanplus [^,;]*)|([^\s,;']*[^\s,;:'?.]))` +
		`(?: \([^)]*\))?(?:(, or |, | or | and )|[?.]?$|[;:] | (?:if|to|on|in|for|under|below|there|where|instead|beside)\b)`)
	// placeholderPattern matches text that cannot be typed literally.
	placeholderPattern = regexp.MustCompile(`\.\.\.|(?:ADDRESS|AGENT|FILE|HOST|NAME|PORT|USER|VMID)\b|://$`)
	// misplacedKeyPattern matches messages about a key whose counterpart belongs in another part of the file.
	misplacedKeyPattern = regexp.MustCompile(`is not allowed in|is a setting of`)
	removalPattern      = regexp.MustCompile(`\bremove (?:(?:the key )?'(\w+)'(?:$|;)|(?:it|this line|the line|the key|the level)\b)`)
	// correctionPattern matches advice to replace one word, and captures the replacement.
	correctionPattern = regexp.MustCompile(`^(?:(?:did you mean|write) '([^':]+)'(?:\?| instead)|write ([a-z0-9-]+)(?: if that is the name .*)?)$`)

	// proseWords are ordinary words that may follow "write" or "use" and are not text to type.
	proseWords = strings.Fields("a an and another both each it one or remove sha256 the version")
)

// suggestion is text that a message proposes. All of its pieces must be typed together.
type suggestion struct {
	pieces []string
	// isExample is set for an illustration, or for one of several valid values. Other keys in the file may rule
	// such a suggestion out.
	isExample bool
}

func extractSuggestions(message string) (out []suggestion) {
	for _, at := range proposalPattern.FindAllStringSubmatchIndex(message, -1) {
		rest, joint := message[at[1]:], ""
		for m := literalPattern.FindStringSubmatch(rest); m != nil && !slices.Contains(proseWords, m[4]); m = literalPattern.FindStringSubmatch(rest) {
			text := m[1] + m[2] + m[3] + m[4]
			if joint == " and " {
				out[len(out)-1].pieces = append(out[len(out)-1].pieces, text)
			} else {
				listed := (joint != "" || m[5] != "" && m[5] != " and ") && !strings.Contains(message[at[0]:at[1]], "unit")
				out = append(out, suggestion{[]string{text}, at[2] >= 0 || listed || misplacedKeyPattern.MatchString(message)})
			}
			if rest, joint = rest[len(m[0]):], m[5]; joint == "" {
				break
			}
		}
	}
	return out
}

// possibleEdits returns the files that may result from typing text at the given column of line i. There are
// several, because a message does not specify whether its snippet replaces something or is added.
func possibleEdits(lines []string, i, column int, text string) (out [][]string) {
	if i >= len(lines) {
		return nil
	}
	here, isKey := parseLine(lines[i])
	snippet, isPair := parseLine(text)
	switch {
	case strings.HasPrefix(text, "- "):
		return [][]string{withEntry(lines, i, text), withChild(withPair(lines, i, here.key+":"), i, text)}
	case isPair:
		out = [][]string{withPair(lines, i, text), withPair(lines, i, here.key+": {"+text+"}"), withSibling(lines, i, text), withChild(lines, i, text)}
		for j, l := range lines {
			if p, _ := parseLine(l); p.key == snippet.key {
				out = append(out, withPair(lines, j, text))
			}
		}
		return out
	}
	out = [][]string{withWord(lines, i, column, text), withEntry(lines, i, "- "+text)}
	if isKey {
		out = append(out, withPair(lines, i, here.key+": "+text))
	}
	if isKey && blockEnd(lines, i, keyColumn(lines[i])) == i+2 { // The value is a mapping with one key.
		child, _ := parseLine(lines[i+1])
		out = append(out, withPair(lines, i+1, child.key+": "+text))
	}
	return out
}

func (s suggestion) apply(lines []string, i, column int) [][]string {
	edits := [][]string{lines}
	for _, text := range s.pieces {
		var next [][]string
		for _, e := range edits {
			next = append(next, possibleEdits(e, i, column, text)...)
		}
		edits = next
	}
	return edits
}

func (s specimen) diags(lines []string) []Diag {
	if all, ok := errors.AsType[*Errors](s.parse(strings.Join(lines, "\n") + "\n")); ok {
		return all.Diags
	}
	return nil
}

// adviceChecker follows the advice in error messages and counts the outcomes.
type adviceChecker struct {
	specimens []specimen
	examples  map[string]bool
	count     map[string]int
}

// isValidExample reports whether typing x into at least one specimen gives a valid file. A plain value must be
// valid for the given key.
func (j *adviceChecker) isValidExample(key string, x suggestion) bool {
	if _, isPair := parseLine(x.pieces[0]); isPair || strings.HasPrefix(x.pieces[0], "- ") {
		key = ""
	}
	id := fmt.Sprint(key, x.pieces)
	if _, known := j.examples[id]; !known {
		j.examples[id] = slices.ContainsFunc(j.specimens, func(s specimen) bool {
			lines := splitLines(s.head + s.body + s.tail)
			for i, l := range lines {
				if p, _ := parseLine(l); (key == "" || p.key == key) &&
					slices.ContainsFunc(x.apply(lines, i, len(l)-len(p.value())+1), func(e []string) bool { return s.diags(e) == nil }) {
					return true
				}
			}
			return false
		})
	}
	return j.examples[id]
}

// check follows each piece of advice for a file separately, and describes those that fail. The advice must make
// the file valid or, if the file has several errors, remove one and add none. An example only has to be valid
// in some specimen.
func (j *adviceChecker) check(s specimen, lines []string) (failures []string) {
	diags := s.diags(lines)
	improves := func(edited []string) bool {
		after := s.diags(edited)
		return len(after) < len(diags) && !slices.ContainsFunc(after, func(a Diag) bool {
			return !slices.ContainsFunc(diags, func(b Diag) bool { return a.Text == b.Text })
		})
	}
	for _, d := range diags {
		i, before := d.Line-1, j.count[countFollowed]
		judge := func(action string, works bool) {
			if j.count[countFollowed]++; !works {
				failures = append(failures, fmt.Sprintf("%s fails: %s", action, d.OneLine()))
			}
		}
		// A corrected word is right if it removes the error, even if it then reveals another, whose advice must work too.
		if m := correctionPattern.FindStringSubmatch(d.Fix); m != nil {
			corrected := withWord(lines, i, d.Column, m[1]+m[2])
			judge("correcting the word", !slices.ContainsFunc(s.diags(corrected), func(a Diag) bool { return a.Line == d.Line && a.Text == d.Text }))
			if len(diags) == 1 && len(failures) == 0 {
				failures = append(failures, j.check(s, corrected)...)
			}
			continue
		}
		if strings.HasPrefix(d.Fix, "move it to /etc/picket/node.yaml") {
			judge("moving it out of the file", improves(withoutKey(lines, i)))
		}
		if m := removalPattern.FindStringSubmatch(d.Fix); m != nil {
			named := slices.IndexFunc(lines, func(l string) bool { p, _ := parseLine(l); return m[1] != "" && p.key == m[1] })
			judge("removing", improves(withoutKey(lines, i)) || named >= 0 && improves(withoutKey(lines, named)))
		}
		for _, x := range extractSuggestions(d.OneLine()) {
			here, _ := parseLine(lines[i])
			switch {
			case slices.ContainsFunc(x.pieces, placeholderPattern.MatchString):
				j.count["suggestions with a placeholder"]++
			default:
				judge(fmt.Sprintf("typing %q", x.pieces),
					x.isExample && j.isValidExample(here.key, x) || slices.ContainsFunc(x.apply(lines, i, d.Column), improves))
			}
		}
		if j.count[countFollowed] == before {
			j.count["messages without text to type"]++
		}
	}
	return failures
}

const countFollowed = "suggestions followed"

// TestAdvice checks that the advice in error messages works. It misspells, misplaces, omits and gives wrong
// values to every key of both files. It then types each spelling, value or snippet that the message proposes,
// and requires a valid file. The unit tier checks only a sample of the mistakes.
func TestAdvice(t *testing.T) {
	t.Parallel()
	const sampleEvery = 61
	j := &adviceChecker{specimens(), map[string]bool{}, map[string]int{}}
	stray, n := strayLines(t), 0
	for _, s := range j.specimens {
		s.forEachMistake(stray, func(label string, lines []string) {
			if n++; !tier.Slow && n%sampleEvery != 0 {
				return
			}
			j.count["mistakes"]++
			for _, failure := range j.check(s, lines) {
				t.Errorf("%s: %s", label, failure)
			}
		})
	}
	for _, label := range slices.Sorted(maps.Keys(j.count)) {
		t.Logf("%6d %s", j.count[label], label)
	}
	if j.count[countFollowed] < j.count["mistakes"]*2/5 {
		t.Error("too few suggestions were recognized; has the wording of the messages changed?")
	}
}

// TestAdviceKeepsTheMeaning checks that suggestions preserve the user's intent, because a suggestion can be
// valid and still wrong.
func TestAdviceKeepsTheMeaning(t *testing.T) {
	for value, want := range map[string]string{
		"none": "off", "No": "off", "false": "off", "disabled": "off", "yes": "auto", "atuo": "auto",
		"watchdog1": "/dev/watchdog1", "dev/watchdog": "/dev/watchdog", "softdog": "auto off /dev/watchdog0",
	} {
		var got []string
		for _, x := range extractSuggestions(CheckWatchdogSetting(value).Error()) {
			got = append(got, x.pieces...)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("watchdog: %s: got suggestions %q, want %s", value, got, want)
		}
	}
	for _, c := range []struct{ bad, meant string }{
		{vipEntry + "\n  check: curl -f http://localhost/", vipEntry},
		{vipEntry + "\n  check: 10s", vipEntry + "\n  monitor: 10s"},
		{vipEntry + "\n  check: {interval: 10s}", vipEntry + "\n  monitor: 10s"},
		{"- ip: 192.168.60.200/24\n  dev: eth0", vipEntry},
	} {
		text := fillTemplate("resource", c.bad)
		lines := strings.Split(text, "\n")
		d := specimen{parse: parseClusterText}.diags(lines)[0]
		if m := correctionPattern.FindStringSubmatch(d.Fix); m != nil {
			lines = withWord(lines, d.Line-1, d.Column, m[1])
		} else if strings.HasPrefix(d.Fix, removeThisLine) {
			lines = splice(lines, d.Line-1, d.Line)
		}
		text = strings.Join(lines, "\n")
		got, _ := parseValid(t, text)
		if want, _ := parseValid(t, fillTemplate("resource", c.meant)); !reflect.DeepEqual(got, want) {
			t.Errorf("applying the suggestions to\n%s\ngave the wrong configuration\n%s", c.bad, text)
		}
	}
}
