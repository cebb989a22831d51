package redact

import (
	"regexp"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// What Shapes calls its matches.
const (
	JoinToken  = "a join token"
	PageLogin  = "a web UI login token"
	PrivateKey = "a private key"
	Option     = "a secret ipmitool option"
	Named      = "a value whose name suggests a secret"
	Login      = "credentials in a URL or an HTTP header"
	Address    = "the path of a webhook URL"
	// WitnessCode is the last part of picket:HOST/NAME/CODE.
	WitnessCode = "a witness enrollment code"
)

const (
	// secretName is the end of a name that gives a secret away.
	secretName = `(?:(?:passw(?:or)?d|passphrase|secret|token|community|credential|cookie|authorization|hexadecimal_kg|` +
		`(?:api|access|auth|routing|integration|private|license|ssh)[_-]?key)[\w-]*|` +
		`(?:pass|pwd|[_-]pw|psk|\bcred)(?:[_-]?file)?|(?:key|identity|url|header)[_-]?file)`
	// value is one word, or what stands in quotes, also in those that a log has escaped.
	value = `("(?:[^"\\\n]|\\.)*"|'(?:[^'\n]|'')*'|\\"[^\n]*?\\"|\S+)`
)

var (
	isSecretName = regexp.MustCompile(`(?i)` + secretName + `$`)
	isFileName   = regexp.MustCompile(`(?i)(file|path|script|dir|cred|credentials?|(private|ssh)[_-]?key)$`)
	// noSecret are a switch, picket's {file: PATH}, and the id of a token of Proxmox.
	noSecret = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|none|null|\{(["']?file\b.*)?|[^\s@=]+@[^\s!=]+![^\s=]+)$`)

	// settings find a name and its value.
	settings = []*regexp.Regexp{
		regexp.MustCompile(`(?i)(` + secretName + `)\\?["']?[ \t]*[=:][ \t]*(?:(?:Bearer|Basic|Token) )?` + value),
		regexp.MustCompile(`(?i)--[\w-]*?(` + secretName + `)[ \t]+` + value),
		regexp.MustCompile(`(?i)Environment=.*?"\w*?(` + secretName + `)=([^"\n]+)"`),
	}
	// shapes find a secret in their first group.
	shapes = []struct {
		what string
		find *regexp.Regexp
	}{
		{JoinToken, regexp.MustCompile(`(?i)(picket\d\.[a-z0-9]{20,}(?:\.[a-z0-9]+)?)`)},
		{WitnessCode, regexp.MustCompile(`(?i)picket:[^\s/]+/[^\s/]+/([a-z2-7]{20,})`)},
		{PageLogin, regexp.MustCompile(`://\S*/#([\w.~-]{20,})`)},
		{PrivateKey, regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z))`)},
		{Option, regexp.MustCompile(`(?:^|[\s"'])-P[ \t]*` + value)},
		{Option, regexp.MustCompile(`(?:ipmitool|lanplus).*?\s-k[ \t]*` + value)},
		{Option, regexp.MustCompile(`(?:ipmitool|lanplus).*?\s-y[ \t]*` + value)},
		{Login, regexp.MustCompile(`://[^\s/:@]*:([^\s/]+)@`)},
		{Login, regexp.MustCompile(`B(?:earer|asic) ([\w.~+/=-]{8,})`)},
	}
	address = regexp.MustCompile(`https?://[^\s/?#"']+/?([^\s"'\\]*[^\s"'\\,.:;)\]}])`)
)

// IsSecret reports whether a value is a secret by its name.
func IsSecret(name, value string) bool {
	return isSecretName.MatchString(name) && !IsSecretFile(name, value) && !noSecret.MatchString(value)
}

// IsSecretFile reports whether a value is, by its name, the path of a file that holds a secret.
func IsSecretFile(name, value string) bool {
	return strings.HasPrefix(value, "/") && isSecretName.MatchString(name) && isFileName.MatchString(name)
}

// Shapes lists what looks like a secret in a text, and the files that it names as holding one.
func Shapes(text string) (found []Match, files []string) {
	for _, s := range shapes {
		for _, at := range s.find.FindAllStringSubmatchIndex(text, -1) {
			found = append(found, unquoted(text, Match{at[2], at[3], s.what}))
		}
	}
	for _, at := range address.FindAllStringSubmatchIndex(text, -1) {
		if state.IsSecretURL(text[at[0]:at[1]]) {
			found = append(found, Match{at[2], at[3], Address})
		}
	}
	for _, r := range settings {
		for done := 0; ; {
			at := r.FindStringSubmatchIndex(text[done:])
			if at == nil {
				break
			}
			name, m := text[done+at[2]:done+at[3]], unquoted(text, Match{done + at[4], done + at[5], Named})
			switch v := text[m.From:m.To]; {
			case IsSecretFile(name, v):
				files = append(files, v[:strings.IndexAny(v+",", ",;&")])
			case IsSecret(name, v):
				found = append(found, m)
			}
			done += at[4] // of several settings with commas between them, the first has all others in its value
		}
	}
	return found, files
}

// unquoted is a value without its quotes, or without the signs that end what it stands in.
func unquoted(text string, m Match) Match {
	v := text[m.From:m.To]
	for _, q := range []string{`"`, `'`, `\"`} {
		if len(v) >= 2*len(q) && strings.HasPrefix(v, q) && strings.HasSuffix(v, q) {
			return Match{m.From + len(q), m.To - len(q), m.What}
		}
	}
	m.To = m.From + len(strings.TrimRight(v, `,}]"'`))
	return m
}

// Params takes out of a text what seems to be a secret among the parameters that stand in the cluster file. It is for
// what people are shown of a program's output: a password may also be a word of a path that picket has to read.
func Params(text string, params []state.Param) string {
	var secrets Set
	for _, p := range params {
		found, _ := Shapes(p.Value)
		if IsSecret(p.Name, p.Value) || state.IsSecretURL(p.Value) {
			found = []Match{{0, len(p.Value), Named}}
		}
		for _, m := range found {
			if m.To > m.From && m.What != Option { // to most programs -P is a port
				secrets.Add(p.Name, p.Value[m.From:m.To])
			}
		}
	}
	return Replace(text, secrets.Find(text), "***")
}
