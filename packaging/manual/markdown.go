package main

import (
	"path"
	"regexp"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/extension"
	table "github.com/yuin/goldmark/extension/ast"
	"github.com/yuin/goldmark/text"
)

// markdownToRoff converts a page of the manual to a section of a man page. Links are printed as paths, resolved
// against dir. A table becomes a list with the first column as its terms, because a terminal is too narrow for
// columns of sentences.
func markdownToRoff(dir string, source []byte) string {
	m := roffWriter{dir: dir, source: source}
	doc := goldmark.New(goldmark.WithExtensions(extension.Table)).Parser().Parse(text.NewReader(source))
	for n := doc.FirstChild(); n != nil; n = n.NextSibling() {
		m.writeBlock(n)
	}
	return m.String()
}

// A roffWriter accumulates the roff translation of one Markdown document.
type roffWriter struct {
	strings.Builder
	dir    string
	source []byte
}

func (m *roffWriter) writeBlock(n ast.Node) {
	switch n := n.(type) {
	case *ast.Heading:
		if n.Level == 1 {
			m.WriteString(".SH " + strings.ToUpper(stripFonts(m.formatInline(n))) + "\n")
		} else {
			m.WriteString(".SS " + stripFonts(m.formatInline(n)) + "\n")
		}
	case *ast.Paragraph:
		if _, first := n.PreviousSibling().(*ast.Heading); !first {
			m.WriteString(".PP\n")
		}
		m.WriteString(protectLineStarts(m.formatInline(n)) + "\n")
	case *ast.CodeBlock, *ast.FencedCodeBlock:
		var code strings.Builder
		for i := range n.Lines().Len() {
			s := n.Lines().At(i)
			code.Write(s.Value(m.source))
		}
		m.WriteString(formatVerbatim(code.String()))
	case *ast.List:
		for item := n.FirstChild(); item != nil; item = item.NextSibling() {
			m.WriteString(".IP \\(bu 2\n")
			for b := item.FirstChild(); b != nil; b = b.NextSibling() {
				if _, ok := b.(*ast.TextBlock); ok || b == item.FirstChild() {
					m.WriteString(protectLineStarts(m.formatInline(b)) + "\n")
				} else {
					m.writeBlock(b)
				}
			}
		}
	case *table.Table:
		m.writeTable(n)
	default: // a block quote or another container of paragraphs
		for b := n.FirstChild(); b != nil; b = b.NextSibling() {
			m.writeBlock(b)
		}
	}
}

func (m *roffWriter) writeTable(t *table.Table) {
	var heads []string
	for row := t.FirstChild(); row != nil; row = row.NextSibling() {
		var cells []string
		for c := row.FirstChild(); c != nil; c = c.NextSibling() {
			cells = append(cells, m.formatInline(c))
		}
		if heads == nil {
			heads = cells
			continue
		}
		m.WriteString(".TP\n" + protectLineStarts(cells[0]) + "\n" + protectLineStarts(cells[1]) + "\n")
		for i, c := range cells[2:] {
			if head := heads[i+2]; c != "" && c != "Required" {
				c = head + ": " + c
			}
			if c != "" {
				m.WriteString(".br\n" + protectLineStarts(c) + "\n")
			}
		}
	}
}

// formatInline returns the inline content of a node as roff text with font escapes.
func (m *roffWriter) formatInline(n ast.Node) string {
	var b strings.Builder
	for c := n.FirstChild(); c != nil; c = c.NextSibling() {
		switch c := c.(type) {
		case *ast.Text:
			b.WriteString(escape(strings.ReplaceAll(string(c.Value(m.source)), `\|`, "|")))
			if c.SoftLineBreak() || c.HardLineBreak() {
				b.WriteString("\n")
			}
		case *ast.CodeSpan:
			b.WriteString(`\fB` + m.formatInline(c) + `\fR`)
		case *ast.Emphasis:
			b.WriteString(`\fI` + stripFonts(m.formatInline(c)) + `\fR`)
		case *ast.Link:
			b.WriteString(m.formatInline(c))
			if file, _, _ := strings.Cut(string(c.Destination), "#"); file != "" {
				b.WriteString(" (" + escape(path.Join(m.dir, file)) + ")")
			}
		case *ast.AutoLink:
			b.WriteString(escape(string(c.Label(m.source))))
		default:
			b.WriteString(m.formatInline(c))
		}
	}
	return b.String()
}

// stripFonts removes the font escapes from s, for use where the surrounding text already sets a font.
func stripFonts(s string) string {
	return strings.NewReplacer(`\fB`, "", `\fI`, "", `\fR`, "").Replace(s)
}

// roffEscaper escapes the characters that roff interprets or prints as different glyphs (see groff_char(7)).
// Hyphens become minus signs, so that commands copied from a page work.
var roffEscaper = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", `\(ga`, `^`, `\(ha`, `~`, `\(ti`, `"`, `\(dq`)

// escape escapes text for use within a line.
func escape(s string) string { return roffEscaper.Replace(s) }

// escapeLines escapes whole lines of text, so that none is interpreted as a roff request.
func escapeLines(s string) string { return protectLineStarts(escape(s)) }

// protectLineStarts trims lines that are already escaped, and prevents them from being interpreted as roff
// requests.
func protectLineStarts(s string) string {
	all := strings.Split(s, "\n")
	for i, l := range all {
		if l = strings.TrimSpace(l); strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			l = `\&` + l
		}
		all[i] = l
	}
	return strings.Join(all, "\n")
}

// formatVerbatim returns s as an indented block without filling, after removing the indentation that its lines
// have in common.
func formatVerbatim(s string) string {
	all := strings.Split(strings.Trim(s, "\n"), "\n")
	common := len(s)
	for _, l := range all {
		if l != "" {
			common = min(common, len(l)-len(strings.TrimLeft(l, " ")))
		}
	}
	for i, l := range all {
		if l = escape(l[min(common, len(l)):]); strings.HasPrefix(l, ".") || l == "" {
			l = `\&` + l
		}
		all[i] = l
	}
	return ".PP\n.RS 4\n.nf\n" + strings.Join(all, "\n") + "\n.fi\n.RE\n"
}

var redundantParagraph = regexp.MustCompile(`(\n\.S[HS] [^\n]*\n|\.PP\n)\.PP\n`)

// removeRedundantParagraphs removes each .PP request that directly follows a heading or another .PP.
func removeRedundantParagraphs(page string) string {
	return redundantParagraph.ReplaceAllString(page, "$1")
}
