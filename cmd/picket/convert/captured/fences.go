package captured

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// codeFence matches a line that begins or ends a code block in Markdown, a forum, Jira or a wiki.
var codeFence = compileHinted("^\\s*(```+ ?[\\w-]*|~~~[\\w ]*|(?i:\\[/?code(=\\w+)?\\]|\\{(code(:\\w+)?|noformat)\\}|</?pre>))\\s*$",
	"```", "~~~", "]", "}", "re>", "RE>", "rE>", "Re>")

// inlineFence matches a line of text that starts or ends with a Markdown fence, or both.
var inlineFence = lazyregexp.New("^(\\s*```+)?([^`]+)(```+\\s*)?$")

// splitInlineFences moves the fences matched by inlineFence onto their own lines.
func splitInlineFences(lines []Line) (out []Line) {
	if !slices.ContainsFunc(lines, func(l Line) bool { return strings.Contains(l.Text, "```") }) {
		return lines
	}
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

// styleTag matches the forum tags that set colors and fonts. styleEndTag matches the closing tags that only a
// forum would produce.
var (
	styleTag    = lazyregexp.New(`(?i)\[(color|font|size)=[^\]]*\]|\[/(color|font|size)\]|\[/?([biu]|left|indent)\]`)
	styleEndTag = compileHinted(`(?i)\[/(color|font|size)\]`, "[/")
)

// stripStyleTags removes forum style tags.
func (r *reader) stripStyleTags() bool {
	if !r.anyLineMatches(styleEndTag) {
		return false
	}
	for i, l := range r.Lines {
		r.Lines[i].Text = styleTag.ReplaceAllString(l.Text, "")
	}
	return true
}

// extractCodeBlock keeps only the code block that contains the configuration.
func (r *reader) extractCodeBlock() bool {
	if r.Lines = splitInlineFences(r.Lines); !r.anyLineMatches(codeFence) {
		return false
	}
	parts := [][]Line{nil} // alternately outside and inside a block
	for _, l := range r.Lines {
		if codeFence.MatchString(l.Text) {
			parts = append(parts, nil)
		} else {
			parts[len(parts)-1] = append(parts[len(parts)-1], l)
		}
	}
	var blocks [][]Line
	// Blocks that begin with a shell prompt are joined, because their commands determine whether they belong
	// together.
	var session []Line
	for i, p := range parts {
		switch at := indexMatch(p, configStatement); {
		case at >= 0 && prompt.MatchString(p[slices.IndexFunc(p, func(l Line) bool { return !l.isBlank() })].Text):
			session = append(session, p...)
		case i%2 == 1 || len(parts) == 2: // a single fence may open or close the block
			blocks = append(blocks, p)
		case at >= 0:
			return r.fail(p[at], "move the line into the block if it is part of the configuration, or else remove it",
				"this line looks like configuration, but it is outside the code block")
		default:
			r.recordIgnoredLines(p...)
		}
	}
	lines, ok := r.selectConfig(append(blocks, session), "code block",
		"remove the other blocks, or merge them into one if they are parts of the same configuration")
	r.Lines = lines
	return ok
}
