package main

import "testing"

// TestMarkdown checks the conversion of each Markdown construct that the manual uses, and the escaping of text
// that roff would interpret.
func TestMarkdown(t *testing.T) {
	const page = "# Title\n\nOne `--flag` of **two**,\n.so /etc/passwd\n'quoted' \\fB [there](../timing.md#x), [here](#y), <https://a.example>\n\n" +
		"## `key`\n\n    .code\n\n      more\n\n* a\n* b\n\n### Sub\n\n| key | value | default |\n|---|---|---|\n| `a` | b\\|c | d |\n| `e` | f | Required |\n\n> said\n"
	const want = ".SH TITLE\nOne \\fB\\-\\-flag\\fR of \\fItwo\\fR,\n\\&.so /etc/passwd\n\\(aqquoted\\(aq \\efB there (docs/timing.md), here, https://a.example\n" +
		".SS key\n.PP\n.RS 4\n.nf\n\\&.code\n\\&\n  more\n.fi\n.RE\n.IP \\(bu 2\na\n.IP \\(bu 2\nb\n.SS Sub\n" +
		".TP\n\\fBa\\fR\nb|c\n.br\ndefault: d\n.TP\n\\fBe\\fR\nf\n.br\nRequired\n.PP\nsaid\n"
	if got := markdownToRoff("docs/reference", []byte(page)); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
