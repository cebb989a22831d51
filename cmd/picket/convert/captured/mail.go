package captured

import (
	"bytes"
	"io"
	"maps"
	"mime/quotedprintable"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

var (
	firstHeader = regexp.MustCompile(`^(From \S+ .*\d{4}$|(?i:From|To|Subject|Date|Received|Return-Path|Delivered-To|` +
		`Message-ID|MIME-Version|Content-Type|Content-Transfer-Encoding): )`)
	headerLine          = regexp.MustCompile(`^([\w-]+:( |$)|[ \t]+\S)`)
	unsupportedEncoding = regexp.MustCompile(`content-transfer-encoding: base64|content-type: (multipart|text/html)`)
)

// stripMailHeaders takes the head off a mail, and undoes what that says was done to the body.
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
		r.ignore(r.Lines[i:]...)
		r.Lines = r.Lines[:i]
	}
	return true
}

var (
	signatureSeparator = regexp.MustCompile(`^(-- ?|_{20,})$`)
	// qpEvidence matches what no text has but in quoted-printable: 'timeout=20' could be either. unencoded matches what that
	// never has.
	qpEvidence  = regexp.MustCompile(`=3D|=C2=A0|^(=09|=20)|=0D$`)
	qpViolation = regexp.MustCompile(`=([^0-9A-F]|.[^0-9A-F]|.$)`)
)

// stripQuotedPrintable decodes quoted-printable (RFC 2045) that no header announces.
func (r *reader) stripQuotedPrintable() bool {
	if !r.anyLineMatches(qpEvidence) || r.anyLineMatches(qpViolation) {
		return false
	}
	for i, l := range r.Lines[1:] {
		if strings.HasSuffix(r.Lines[i].Text, "=") && quotePrefix.MatchString(l.Text) && quotePrefix.MatchString(r.Lines[i].Text) {
			return false // it was quoted afterwards, and the quotes come off first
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
		if err != nil { // a line that is not encoded
			text = []byte(b.String())
		}
		if !utf8.Valid(text) { // of Latin-1 only the no-break space matters
			text = bytes.ReplaceAll(text, []byte{0xa0}, []byte{' '})
		}
		out = append(out, splitLines(number, strings.ToValidUTF8(string(text), "\ufffd"))...)
	}
	r.Lines = out
}

// joinFlowed joins the lines of format=flowed (RFC 3676): one that ends with a blank goes on in the next of the same depth.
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

// splitFlowedLine splits a line of format=flowed into the marks of its quote and its text.
func splitFlowedLine(s string) (marks, text string) {
	text = strings.TrimLeft(s, ">")
	return s[:len(s)-len(text)], strings.TrimPrefix(text, " ")
}

// quotePrefix matches the marks before a quoted line.
var quotePrefix = regexp.MustCompile(`^ ?>(?: {0,2}>)* ?`)

// openTag matches a line of XML whose tag goes on in the next one.
var openTag = regexp.MustCompile(`^\s*(<\w[^>]*|[\w-]+="[^>]*")$`)

// minFoldWidth is the least width at which mail programs fold lines.
const minFoldWidth = 65

// mayBeFolded reports whether a line may be the rest of the one before it: its first word did not fit there.
func mayBeFolded(before, rest string) bool {
	w := strings.Fields(rest)
	return len(w) > 0 && strings.TrimSpace(before) != "" && len(before)+1+len(w[0]) > minFoldWidth
}

// stripQuoting leaves the lines of the depth of quoting that has the configuration, without their marks.
func (r *reader) stripQuoting() bool {
	if !r.anyLineMatches(quotePrefix) {
		return false
	}
	depths, bare := make([]int, len(r.Lines)), slices.Clone(r.Lines)
	statements, used := map[int]int{}, map[int]bool{}
	for i, l := range r.Lines {
		marks := quotePrefix.FindString(l.Text)
		depths[i], bare[i].Text = strings.Count(marks, ">"), l.Text[len(marks):]
		if i > 0 && depths[i] > depths[i-1] && strings.HasSuffix(bare[i-1].Text, `\`) {
			depths[i] = depths[i-1] // the mark is the prompt of a shell for the rest of a command
		}
		if configStatement.MatchString(bare[i].Text) {
			statements[depths[i]]++
		}
		if !bare[i].isBlank() {
			used[depths[i]] = true
		}
	}
	if len(used) == 0 {
		return false
	}
	// The deepest, unless another has more of a configuration.
	depth := slices.Max(slices.Collect(maps.Keys(used)))
	for _, d := range slices.Sorted(maps.Keys(statements)) {
		if statements[d] > statements[depth] {
			depth = d
		}
	}
	var out []Line
	for i, l := range bare {
		inside := i > 0 && depths[i-1] == depth && !bare[i-1].isBlank()
		quoteResumes := i+1 < len(bare) && depths[i+1] == depth
		switch {
		case depths[i] == depth:
			out = append(out, l)
		case depth == 0 && inside && openTag.MatchString(bare[i-1].Text):
			return false // the mark ends a tag of XML
		case l.isBlank():
		case depths[i] < depth && inside && mayBeFolded(r.Lines[i-1].Text, l.Text) && (quoteResumes || strings.ContainsAny(l.Text, `=\`)):
			out[len(out)-1].Text = strings.TrimRight(out[len(out)-1].Text, " ") + " " + strings.TrimSpace(l.Text)
		case configStatement.MatchString(l.Text):
			return r.fail(l, "keep one configuration in the file, with all of its lines at the same quoting level",
				"this line has a different quoting level from the rest of the configuration, so it could be either "+
					"part of it or a reply")
		default:
			r.ignore(l)
		}
	}
	r.Lines, r.fromMail = out, true
	return true
}

var (
	// paramContinuation matches the begin of a line with which no statement begins: a parameter, or a backslash alone.
	paramContinuation = regexp.MustCompile(`^([\w.-]+=\S|\\$)`)
	// mailContinuation matches more of the kind, which a file that somebody has typed may have by mistake: a resource of
	// Heartbeat's, the id of an operation of pcs.
	mailContinuation = regexp.MustCompile(`^(\w+::[\w/]|\(\S+\)$)`)
)

// unfold joins the lines that a mail program or an archive has folded, where the rest cannot be a line of its own.
func (r *reader) unfold() {
	var out []Line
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

// isContinuation reports whether a line is the rest of the one before it, at whose end a quote may be open.
func (r *reader) isContinuation(before, rest string, inQuote bool) bool {
	before = strings.TrimRight(before, " ")
	if !mayBeFolded(before, rest) || strings.HasSuffix(before, `\`) || strings.ContainsAny(strings.TrimSpace(before)[:1], "#!<") {
		return false
	}
	return paramContinuation.MatchString(rest) && strings.Contains(before, "=") ||
		r.fromMail && (mailContinuation.MatchString(rest) || inQuote && strings.Count(rest, `"`)%2 == 1)
}
