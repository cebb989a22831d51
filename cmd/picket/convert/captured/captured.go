// Package captured finds a configuration in a text as people capture it: from a terminal, a mail, a page of Markdown or
// a log of Ansible. Each of these is a layer around the lines, and layers are taken off until none is left. What has one
// meaning is read, and what has two is refused. It is pure.
package captured

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// Line is a line of the configuration. Number, from 1, is that of the line of the captured text in which it begins.
type Line struct {
	Number int
	Text   string
}

// Text is a configuration without what was around it.
type Text struct {
	Lines []Line
	// Around are the numbers of the lines that were taken for talk about the configuration.
	Around []int
	// Gap is the number of the first line before which the numbers of 'grep -n' or 'cat -n' skip some, 0 for none.
	Gap int
}

// maxLayers is more than a quoted mail about a numbered listing from a terminal has.
const maxLayers = 8

// conflictMarker matches the markers with which version control systems begin and end a merge conflict. The line of equals signs
// between them could also underline a heading.
var conflictMarker = regexp.MustCompile(`^(<{7}(\s|$)|>{7} \w)`)

// reader takes the layers off.
type reader struct {
	Text
	wantedFile string // of the file that is wanted, "" for any
	fromMail   bool   // a mail program has had the text, and may have folded its lines
	err        *plaintext.Error
}

// Read takes the layers off a text. name is that of the file which is wanted, such as ha.cf, where a session shows
// several; "" takes all. A text without any layer comes back line by line.
func Read(text, name string) (Text, *plaintext.Error) {
	r := &reader{wantedFile: name}
	for i, s := range strings.Split(text, "\n") {
		r.Lines = append(r.Lines, Line{i + 1, normalizeSpaces(s)})
	}
	if i := slices.IndexFunc(r.Lines, func(l Line) bool { return conflictMarker.MatchString(l.Text) }); i >= 0 {
		r.fail(r.Lines[i], "resolve the conflict and import the file again",
			"this line is a merge conflict marker, so the file contains two versions of the configuration")
		return Text{}, r.err
	}
	// The outermost first. Each reports whether it has taken something off.
	layers := []func() bool{r.stripMailHeaders, r.stripQuotedPrintable, r.stripQuoting, r.stripTerminalCodes, r.stripStyleTags, r.stripCodeFences, r.stripAnsible, r.stripSession, r.stripPrefixes}
	for range maxLayers {
		if !slices.ContainsFunc(layers, func(strip func() bool) bool { return strip() || r.err != nil }) {
			break
		}
		if r.err != nil {
			return Text{}, r.err
		}
	}
	r.unfold()
	slices.Sort(r.Around)
	return r.Text, nil
}

// fail ends the reading at a line. It returns false, for layers to return.
func (r *reader) fail(l Line, fix, format string, args ...any) bool {
	if r.err == nil {
		r.err = &plaintext.Error{Line: l.Number, Text: fmt.Sprintf(format, args...), Fix: fix}
	}
	return false
}

// ignore notes lines that are no part of the configuration.
func (r *reader) ignore(lines ...Line) {
	for _, l := range lines {
		if !l.isBlank() {
			r.Around = append(r.Around, l.Number)
		}
	}
}

// anyLineMatches reports whether a line matches.
func (r *reader) anyLineMatches(re *regexp.Regexp) bool { return indexMatch(r.Lines, re) >= 0 }

func indexMatch(lines []Line, re *regexp.Regexp) int {
	return slices.IndexFunc(lines, func(l Line) bool { return re.MatchString(l.Text) })
}

func (l Line) isBlank() bool { return strings.TrimSpace(l.Text) == "" }

func allBlank(lines []Line) bool {
	return !slices.ContainsFunc(lines, func(l Line) bool { return !l.isBlank() })
}

// normalizeSpaces has blanks for the no-break spaces of mails and web pages.
func normalizeSpaces(s string) string { return strings.ReplaceAll(s, "\u00a0", " ") }

// splitLines makes lines of a text that was packed into one.
func splitLines(number int, text string) []Line {
	var out []Line
	for s := range strings.SplitSeq(text, "\n") {
		out = append(out, Line{number, normalizeSpaces(strings.TrimRight(s, "\r"))})
	}
	return out
}

// configStatement matches lines that only a configuration of Pacemaker, keepalived or Heartbeat has, and no sentence about one.
// The name of a file and the number of the line may still stand before it.
var configStatement = regexp.MustCompile(`^[\s>]*([\w./-]+:)?\s*(\d+[\t :-])?\s*(` + strings.Join([]string{
	`<[a-z_]+( [\w-]+=".*)?/?>`,
	`primitive \S+ \S*[:A-Z]\S*`,
	`(location|colocation|order) \S+ .*(inf|INFINITY|\d|Mandatory|Optional): `,
	`(group|ms|clone) [\w.-]+( [\w.-]+)* \\$`,
	`(params|meta|property|op \w+) [\w-]+=`,
	`(Resource: \S+ \(|Cluster Name: |Stonith Devices:|(Location|Ordering|Colocation) Constraints:|Resources:$)`,
	`(vrrp_\w+|global_defs|virtual_\w+|real_server|track_\w+)( \S+){0,2} *\{`,
	`(virtual_router_id|priority|advert_int|keepalive|deadtime|initdead|udpport) \d+\w*\s*($|#)`,
	`(auto_failback (on|off)|[bum]cast [a-z]+\d)`,
	`[\w.-]+(\s+\S+)*?\s+\w+::[\w/]`,
	`[\w.-]+\s+\d+\.\d+\.\d+\.\d+/\d+`,
}, "|") + `)`)

// selectConfig returns the one among several parts of a text that is the configuration. Parts that say the same are one. what
// names a part in a message.
func (r *reader) selectConfig(parts [][]Line, what, fix string) ([]Line, bool) {
	parts = slices.DeleteFunc(parts, allBlank)
	if slices.ContainsFunc(parts, func(p []Line) bool { return indexMatch(p, configStatement) >= 0 }) {
		parts = slices.DeleteFunc(parts, func(p []Line) bool {
			other := indexMatch(p, configStatement) < 0
			if other {
				r.ignore(p...)
			}
			return other
		})
	}
	if len(parts) == 0 {
		return nil, true
	}
	first := allWords(parts[0])
	for _, p := range parts[1:] {
		if !slices.Equal(allWords(p), first) {
			return nil, r.fail(p[0], fix, "this %s differs from the one on line %d, and only one can be imported",
				what, parts[0][0].Number)
		}
	}
	return parts[0], true
}

func allWords(lines []Line) []string {
	var out []string
	for _, l := range lines {
		out = append(out, strings.Fields(l.Text)...)
	}
	return out
}
