package config

import (
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// dashCharacters are the hyphen and the characters that a word processor puts in its place.
const dashCharacters = "\\-\u2010-\u2014\u2212"

// passwordOptionPattern matches the -P option of ipmitool and the rest of the line. All of it is redacted,
// because a quoted password may contain spaces.
var passwordOptionPattern = lazyregexp.New(`(^|[^A-Za-z0-9])[` + dashCharacters + `]P.*`)

// mistypedPasswordPattern matches the -P option of ipmitool when its hyphen, or the space before it, was
// mistyped.
var mistypedPasswordPattern = lazyregexp.New(`(ipmitool.*?\s\S*)P["'\s].*`)

// urlPasswordPattern matches the password in a URL, up to the last @ on the line.
var urlPasswordPattern = lazyregexp.New(`(://[^\s/:@]*:).*@`)

// userPasswordPattern matches a user that is written as NAME:PASSWORD.
var userPasswordPattern = lazyregexp.New(`(\buser: +["']?[\w.@-]+:)\S.*`)

// vrrpPasswordPattern matches keepalived's password setting, which has no colon after its name.
var vrrpPasswordPattern = lazyregexp.New(`(?i)(auth[_-]pass\W+).*`)

// witnessServerPattern matches the address of a witness server, which is a secret until a cluster has used it.
var witnessServerPattern = lazyregexp.New(`(?i)(witness\W+picket:).*`)

// danglingPasswordOptionPattern matches a line that ends in -P, in which case the password is on the next line.
var danglingPasswordOptionPattern = lazyregexp.New(`[` + dashCharacters + `]P[\s\p{Zs}]*$`)

// redactLine removes everything that may be a secret from a source line. prev is the preceding line, which is
// needed because a folded scalar may break between -P and its value.
func redactLine(line, prev string) string {
	line = redact.Replace(line, redact.FindClientPasswords(line), "***")
	line = userPasswordPattern.ReplaceAllString(line, "${1}***")
	line = urlPasswordPattern.ReplaceAllString(mistypedPasswordPattern.ReplaceAllString(line, "${1}P ***"), "${1}***@")
	line = witnessServerPattern.ReplaceAllString(vrrpPasswordPattern.ReplaceAllString(line, "${1}***"), "${1}***")
	line = redactSecretURLs(alertSecretPattern.ReplaceAllString(line, "${1}${2}***"))
	isValueOfSecret := secretParamPattern.MatchString(prev+" x") && !secretParamPattern.MatchString(prev) && !strings.Contains(line, ":") &&
		strings.HasSuffix(strings.TrimSpace(prev), ":")
	// The patterns cannot recognize a secret in UTF-16, which has a NUL byte after each letter.
	if danglingPasswordOptionPattern.MatchString(prev) || isValueOfSecret || strings.Contains(line, "\x00") {
		return "***"
	}
	return printable(secretParamPattern.ReplaceAllString(passwordOptionPattern.ReplaceAllString(line, "${1}-P ***"), "${1}***"))
}

// bareKeyPattern matches a word that follows a brace or a comma.
var bareKeyPattern = lazyregexp.New(`[{,] *([^\s{},:]+)`)

// entryLines is how far from its position a message may have found a value that it quotes.
const entryLines = 8

// maskQuotedSecrets masks the secrets of nearby lines in the text of each diagnostic. A password may be an ordinary word, so
// it is masked only after the character that precedes it in the file, or after a hyphen, as in a suggested name.
func (d *document) maskQuotedSecrets(list []Diag) {
	for i := range list {
		g := &list[i]
		// YAML reads a password that contains a brace or a comma as keys without values.
		if own := d.line(g.Line); len(own) <= maxLineLength {
			for _, m := range bareKeyPattern.FindAllStringSubmatch(secretParamPattern.FindString(own), -1) {
				if !strings.Contains(own, m[1]+":") {
					g.Text = strings.ReplaceAll(g.Text, "'"+m[1]+"'", "'***'")
				}
			}
		}
		for n := g.Line - entryLines; n <= g.Line+entryLines; n++ {
			line := d.line(n)
			if len(line) > maxLineLength {
				continue
			}
			found, _ := redact.InArguments(line)
			for _, s := range found {
				at := strings.Index(line, s.Text)
				before := line[max(len(strings.TrimRight(line[:at], " "))-1, 0):at]
				mask := strings.NewReplacer(before+s.Text, before+"***", "-"+s.Text, "-***")
				g.Text, g.Fix = mask.Replace(g.Text), mask.Replace(g.Fix)
			}
		}
	}
}

// redactAndClip prepares a word from the file for use in a message. After a missing quote, the "word" can be a
// whole line that contains a password.
func redactAndClip(s string) string {
	if len(s) > maxLineLength {
		return "..."
	}
	return clip(redactLine(s, ""))
}

// secretParamPattern matches a parameter whose name suggests a secret, together with its value and the rest of
// the line. It does not match a mapping, so the path in {file: ...} remains visible.
var secretParamPattern = lazyregexp.New(`(?i)([A-Za-z0-9_-]*(?:password|passwd|secret|token|community|access_key|(?:api|auth|access)[_-]?key|cookie|authorization|headers?\b)[A-Za-z0-9_-]*["']?[\s\p{Zs}\p{Cf}]*[:=\x{ff1a}]\s*)(?:[^\s{]|\{[^:}]+\}).*`)
