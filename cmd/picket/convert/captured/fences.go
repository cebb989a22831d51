package captured

import (
	"regexp"
	"slices"
	"strings"
)

// fence matches a line that begins or ends a block of code: in Markdown, in forums, in Jira and in wikis.
var fence = regexp.MustCompile("^\\s*(```+ ?[\\w-]*|~~~[\\w ]*|(?i:\\[/?code(=\\w+)?\\]|\\{(code(:\\w+)?|noformat)\\}|</?pre>))\\s*$")

// glued matches a line of text that has a fence of Markdown at its begin, at its end, or at both.
var glued = regexp.MustCompile("^(\\s*```+)?([^`]+)(```+\\s*)?$")

// unglued gives such fences lines of their own.
func unglued(lines []Line) (out []Line) {
	for _, l := range lines {
		var m []string
		if strings.Contains(l.Text, "```") {
			m = glued.FindStringSubmatch(l.Text)
		}
		if m == nil || fence.MatchString(l.Text) {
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
	style  = regexp.MustCompile(`(?i)\[(color|font|size)=[^\]]*\]|\[/(color|font|size)\]|\[/?([biu]|left|indent)\]`)
	styled = regexp.MustCompile(`(?i)\[/(color|font|size)\]`)
)

// styles takes those tags out.
func (r *reader) styles() bool {
	if !r.has(styled) {
		return false
	}
	for i, l := range r.Lines {
		r.Lines[i].Text = style.ReplaceAllString(l.Text, "")
	}
	return true
}

// fences leaves the block of code that has the configuration.
func (r *reader) fences() bool {
	if r.Lines = unglued(r.Lines); !r.has(fence) {
		return false
	}
	parts := [][]Line{nil} // outside and inside by turns
	for _, l := range r.Lines {
		if fence.MatchString(l.Text) {
			parts = append(parts, nil)
		} else {
			parts[len(parts)-1] = append(parts[len(parts)-1], l)
		}
	}
	var blocks [][]Line
	var session []Line // the blocks that begin with a prompt: their commands say whether they belong together
	for i, p := range parts {
		switch at := index(p, statement); {
		case at >= 0 && prompt.MatchString(p[slices.IndexFunc(p, func(l Line) bool { return !l.blank() })].Text):
			session = append(session, p...)
		case i%2 == 1 || len(parts) == 2: // one fence alone may be the first or the last
			blocks = append(blocks, p)
		case at >= 0:
			return r.refuse(p[at], "move the line into the block if it is part of the configuration, or else remove it",
				"this line looks like configuration, but it is outside the code block")
		default:
			r.skip(p...)
		}
	}
	lines, ok := r.choose(append(blocks, session), "code block",
		"remove the other blocks, or merge them into one if they are parts of the same configuration")
	r.Lines = lines
	return ok
}
