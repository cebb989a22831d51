package captured

import (
	"bytes"
	"io"
	"maps"
	"mime/quotedprintable"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

var (
	firstHeader = lazyregexp.New(`^(From \S+ .*\d{4}$|(?i:From|To|Subject|Date|Received|Return-Path|Delivered-To|` +
		`Message-ID|MIME-Version|Content-Type|Content-Transfer-Encoding): )`)
	headerLine          = lazyregexp.New(`^([\w-]+:( |$)|[ \t]+\S)`)
	unsupportedEncoding = lazyregexp.New(`content-transfer-encoding: base64|content-type: (multipart|text/html)`)
)

// stripMailHeaders removes the headers and the signature of an email, and undoes the encodings that the headers
// declare.
func (r *reader) stripMailHeaders() bool {
	if len(r.Lines) == 0 || !firstHeader.MatchString(r.Lines[0].Text) {
		return false
	}
	n := 1
	for n < len(r.Lines) && headerLine.MatchString(r.Lines[n].Text) {
		n++
	}
	head := strings.ToLower(strings.Join(allWords(r.Lines[:n]), " "))
	if unsupportedEncoding.MatchString(head) {
		return r.fail(r.Lines[0], "save the text or the attachment with an email client, and import that file",
			"this is a multipart, HTML or base64-encoded email")
	}
	r.Lines, r.fromMail = r.Lines[n:], true
	if strings.Contains(head, "content-transfer-encoding: quoted-printable") {
		r.decodeQuotedPrintable()
	}
	if head = strings.ReplaceAll(head, `"`, ""); strings.Contains(head, "format=flowed") {
		r.joinFlowed(strings.Contains(head, "delsp=yes"))
	}
	if i := indexMatch(r.Lines, signatureSeparator); i >= 0 && indexMatch(r.Lines[i:], configStatement) < 0 {
		r.recordIgnoredLines(r.Lines[i:]...)
		r.Lines = r.Lines[:i]
	}
	return true
}

var (
	signatureSeparator = lazyregexp.New(`^(-- ?|_{20,})$`)
	// qpEvidence matches sequences that occur only in quoted-printable text; something like 'timeout=20' would
	// be ambiguous. qpViolation matches sequences that never occur in quoted-printable text.
	qpEvidence  = compileHinted(`=3D|=C2=A0|^(=09|=20)|=0D$`, "=3D", "=C2", "=09", "=20", "=0D")
	qpViolation = lazyregexp.New(`=([^0-9A-F]|.[^0-9A-F]|.$)`)
)

// decodeUndeclaredQuotedPrintable decodes quoted-printable text (RFC 2045) that no header declares.
func (r *reader) decodeUndeclaredQuotedPrintable() bool {
	if !r.anyLineMatches(qpEvidence) || r.anyLineMatches(qpViolation) {
		return false
	}
	for i, l := range r.Lines[1:] {
		if strings.HasSuffix(r.Lines[i].Text, "=") && quotePrefix.MatchString(l.Text) && quotePrefix.MatchString(r.Lines[i].Text) {
			return false // The text was quoted after it was encoded, so the quoting must be removed first.
		}
	}
	r.decodeQuotedPrintable()
	r.fromMail = true
	return true
}

func (r *reader) decodeQuotedPrintable() {
	var out []Line
	for i := 0; i < len(r.Lines); i++ {
		number := r.Lines[i].Number
		var b strings.Builder
		for ; i+1 < len(r.Lines) && strings.HasSuffix(r.Lines[i].Text, "="); i++ {
			b.WriteString(r.Lines[i].Text + "\n")
		}
		b.WriteString(r.Lines[i].Text)
		text, err := io.ReadAll(quotedprintable.NewReader(strings.NewReader(b.String())))
		if err != nil { // the line is not encoded
			text = []byte(b.String())
		}
		if !utf8.Valid(text) { // the only Latin-1 character that matters is the no-break space
			text = bytes.ReplaceAll(text, []byte{0xa0}, []byte{' '})
		}
		out = append(out, splitLines(number, strings.ToValidUTF8(string(text), "\ufffd"))...)
	}
	r.Lines = out
}

// joinFlowed joins the lines of format=flowed text (RFC 3676), in which a line that ends with a space continues
// on the next line with the same quoting depth. If deleteSpace is true (delsp=yes), that space is removed.
func (r *reader) joinFlowed(deleteSpace bool) {
	var out []Line
	for i := 0; i < len(r.Lines); i++ {
		l := r.Lines[i]
		marks, text := splitFlowedLine(l.Text)
		var b strings.Builder
		for ; strings.HasSuffix(text, " ") && text != "-- " && i+1 < len(r.Lines); i++ {
			same, next := splitFlowedLine(r.Lines[i+1].Text)
			if same != marks {
				break
			}
			if deleteSpace {
				text = text[:len(text)-1]
			}
			b.WriteString(text)
			text = next
		}
		if marks != "" {
			marks += " "
		}
		out = append(out, Line{l.Number, marks + b.String() + text})
	}
	r.Lines = out
}

// splitFlowedLine splits a line of format=flowed text into its quote marks and its text, and removes space
// stuffing.
func splitFlowedLine(s string) (marks, text string) {
	text = strings.TrimLeft(s, ">")
	return s[:len(s)-len(text)], strings.TrimPrefix(text, " ")
}

// quotePrefix matches the marks that precede a quoted line in an email.
var quotePrefix = compileHinted(`^ ?>(?: {0,2}>)* ?`, ">")

// openTag matches a line of XML whose tag continues on the next line.
var openTag = lazyregexp.New(`^\s*(<\w[^>]*|[\w-]+="[^>]*")$`)

// minFoldWidth is the smallest width at which mail programs fold lines.
const minFoldWidth = 65

// mayBeFolded reports whether rest could have been folded from the line before it, because its first word would
// not have fit there.
func mayBeFolded(before, rest string) bool {
	for first := range strings.FieldsSeq(rest) {
		return strings.TrimSpace(before) != "" && len(before)+1+len(first) > minFoldWidth
	}
	return false
}

// stripMailQuoting keeps the lines at the quoting depth that contains the configuration, and removes their quote
// marks.
func (r *reader) stripMailQuoting() bool {
	if !r.anyLineMatches(quotePrefix) {
		return false
	}
	depths, bare := make([]int, len(r.Lines)), slices.Clone(r.Lines)
	statements, used := map[int]int{}, map[int]bool{}
	for i, l := range r.Lines {
		marks := quotePrefix.FindString(l.Text)
		depths[i], bare[i].Text = strings.Count(marks, ">"), l.Text[len(marks):]
		if i > 0 && depths[i] > depths[i-1] && strings.HasSuffix(bare[i-1].Text, `\`) {
			depths[i] = depths[i-1] // the '>' is a shell's continuation prompt
		}
		if !bare[i].isBlank() {
			used[depths[i]] = true
		}
	}
	if len(used) == 0 {
		return false
	}
	for i, l := range bare {
		if len(used) > 1 && configStatement.MatchString(l.Text) {
			statements[depths[i]]++
		}
	}
	// Use the deepest level, unless another level has more configuration statements.
	depth := slices.Max(slices.Collect(maps.Keys(used)))
	for _, d := range slices.Sorted(maps.Keys(statements)) {
		if statements[d] > statements[depth] {
			depth = d
		}
	}
	out := make([]Line, 0, len(bare))
	for i, l := range bare {
		inside := i > 0 && depths[i-1] == depth && !bare[i-1].isBlank()
		quoteResumes := i+1 < len(bare) && depths[i+1] == depth
		switch {
		case depths[i] == depth:
			out = append(out, l)
		case depth == 0 && inside && openTag.MatchString(bare[i-1].Text):
			return false // the '>' closes an XML tag
		case l.isBlank():
		case depths[i] < depth && inside && mayBeFolded(r.Lines[i-1].Text, l.Text) && (quoteResumes || strings.ContainsAny(l.Text, `=\`)):
			out[len(out)-1].Text = strings.TrimRight(out[len(out)-1].Text, " ") + " " + strings.TrimSpace(l.Text)
		case configStatement.MatchString(l.Text):
			return r.fail(l, "keep one configuration in the file, with all of its lines at the same quoting level",
				"this line has a different quoting level from the rest of the configuration, so it could be either "+
					"part of it or a reply")
		default:
			r.recordIgnoredLines(l)
		}
	}
	r.Lines, r.fromMail = out, true
	return true
}

var (
	// paramContinuation matches text that cannot begin a statement: a parameter or a lone backslash.
	paramContinuation = lazyregexp.New(`^([\w.-]+=\S|\\$)`)
	// mailContinuation matches a Heartbeat resource or the ID of a pcs operation. These cannot begin a
	// statement either, but they may do so by mistake in a hand-written file, so they count as continuations
	// only in emails.
	mailContinuation = lazyregexp.New(`^(\w+::[\w/]|\(\S+\)$)`)
)

// rejoinFoldedLines rejoins lines that a mail program or a list archive has folded, provided that the continuation cannot
// be a line of its own.
func (r *reader) rejoinFoldedLines() {
	out := r.Lines[:0]
	for i := 0; i < len(r.Lines); i++ {
		l := r.Lines[i]
		parts, open := []string{l.Text}, strings.Count(l.Text, `"`)%2 == 1
		for ; i+1 < len(r.Lines) && r.isContinuation(r.Lines[i].Text, r.Lines[i+1].Text, open); i++ {
			parts[len(parts)-1] = strings.TrimRight(parts[len(parts)-1], " ")
			parts = append(parts, r.Lines[i+1].Text)
			open = open != (strings.Count(r.Lines[i+1].Text, `"`)%2 == 1)
		}
		out = append(out, Line{l.Number, strings.Join(parts, " ")})
	}
	r.Lines = out
}

// isContinuation reports whether rest is the folded remainder of the line before. inQuote is true if a double
// quote is still open at the end of before.
func (r *reader) isContinuation(before, rest string, inQuote bool) bool {
	before = strings.TrimRight(before, " ")
	if !mayBeFolded(before, rest) || strings.HasSuffix(before, `\`) || strings.ContainsAny(strings.TrimSpace(before)[:1], "#!<") {
		return false
	}
	return paramContinuation.MatchString(rest) && strings.Contains(before, "=") ||
		r.fromMail && (mailContinuation.MatchString(rest) || inQuote && strings.Count(rest, `"`)%2 == 1)
}
