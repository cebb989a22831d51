package captured

import (
	"regexp"
	"slices"
	"strings"
)

// codeFence matches a line that begins or ends a block of code: in Markdown, in forums, in Jira and in wikis.
var codeFence = regexp.MustCompile("^\\s*(```+ ?[\\w-]*|~~~[\\w ]*|(?i:\\[/?code(=\\w+)?\\]|\\{(code(:\\w+)?|noformat)\\}|</?pre>))\\s*$")

// inlineFence matches a line of text that has a fence of Markdown at its begin, at its end, or at both.
var inlineFence = regexp.MustCompile("^(\\s*```+)?([^`]+)(```+\\s*)?$")

// splitInlineFences gives such fences lines of their own.
func splitInlineFences(lines []Line) (out []Line) {
	for _, l := range lines {
		var m []string
		if strings.Contains(l.Text, "```") {
			m = inlineFence.FindStringSubmatch(l.Text)
		}
		if m == nil || codeFence.MatchString(l.Text) {
			out = append(out, l)
			continue
		}
		for _, s := range m[1:] {
			if s != "" {
				out = append(out, Line{l.Number, s})
			}
		}
	}
	return out
}

// style matches the tags by which a forum sets colours and letters, and styled those that nothing else would write.
var (
	styleTag    = regexp.MustCompile(`(?i)\[(color|font|size)=[^\]]*\]|\[/(color|font|size)\]|\[/?([biu]|left|indent)\]`)
	styleEndTag = regexp.MustCompile(`(?i)\[/(color|font|size)\]`)
)

// stripStyleTags takes those tags out.
func (r *reader) stripStyleTags() bool {
	if !r.anyLineMatches(styleEndTag) {
		return false
	}
	for i, l := range r.Lines {
		r.Lines[i].Text = styleTag.ReplaceAllString(l.Text, "")
	}
	return true
}

// stripCodeFences leaves the block of code that has the configuration.
func (r *reader) stripCodeFences() bool {
	if r.Lines = splitInlineFences(r.Lines); !r.anyLineMatches(codeFence) {
		return false
	}
	parts := [][]Line{nil} // outside and inside by turns
	for _, l := range r.Lines {
		if codeFence.MatchString(l.Text) {
			parts = append(parts, nil)
		} else {
			parts[len(parts)-1] = append(parts[len(parts)-1], l)
		}
	}
	var blocks [][]Line
	var session []Line // the blocks that begin with a prompt: their commands say whether they belong together
	for i, p := range parts {
		switch at := indexMatch(p, configStatement); {
		case at >= 0 && prompt.MatchString(p[slices.IndexFunc(p, func(l Line) bool { return !l.isBlank() })].Text):
			session = append(session, p...)
		case i%2 == 1 || len(parts) == 2: // one fence alone may be the first or the last
			blocks = append(blocks, p)
		case at >= 0:
			return r.fail(p[at], "move the line into the block if it is part of the configuration, or else remove it",
				"this line looks like configuration, but it is outside the code block")
		default:
			r.ignore(p...)
		}
	}
	lines, ok := r.selectConfig(append(blocks, session), "code block",
		"remove the other blocks, or merge them into one if they are parts of the same configuration")
	r.Lines = lines
	return ok
}
