package redact

import (
	"regexp"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
)

// What Shapes calls its matches.
const (
	JoinToken     = "a join token"
	WebLoginToken = "a web UI login token"
	PrivateKey    = "a private key"
	IPMIOption    = "a secret ipmitool option"
	NamedSecret   = "a value whose name suggests a secret"
	Credentials   = "credentials in a URL or an HTTP header"
	WebhookPath   = "the path of a webhook URL"
	// WitnessCode is the last part of picket:HOST/NAME/CODE.
	WitnessCode = "a witness enrollment code"
)

const (
	// secretNameExpr is the end of a name that gives a secret away.
	secretNameExpr = `(?:(?:passw(?:or)?d|passphrase|secret|token|community|credential|cookie|authorization|hexadecimal_kg|` +
		`(?:api|access|auth|routing|integration|private|license|ssh)[_-]?key)[\w-]*|` +
		`(?:pass|pwd|[_-]pw|psk|\bcred)(?:[_-]?file)?|(?:key|identity|url|header)[_-]?file)`
	// valueExpr is one word, or what stands in quotes, also in those that a log has escaped.
	valueExpr = `("(?:[^"\\\n]|\\.)*"|'(?:[^'\n]|'')*'|\\"[^\n]*?\\"|\S+)`
)

var (
	secretNamePattern = regexp.MustCompile(`(?i)` + secretNameExpr + `$`)
	fileNamePattern   = regexp.MustCompile(`(?i)(file|path|script|dir|cred|credentials?|(private|ssh)[_-]?key)$`)
	// nonSecretValuePattern are a switch, picket's {file: PATH}, and the id of a token of Proxmox.
	nonSecretValuePattern = regexp.MustCompile(`(?i)^(|true|false|yes|no|on|off|none|null|\{(["']?file\b.*)?|[^\s@=]+@[^\s!=]+![^\s=]+)$`)

	// settingPatterns find a name and its value.
	settingPatterns = []*regexp.Regexp{
		regexp.MustCompile(`(?i)(` + secretNameExpr + `)\\?["']?[ \t]*[=:][ \t]*(?:(?:Bearer|Basic|Token) )?` + valueExpr),
		regexp.MustCompile(`(?i)--[\w-]*?(` + secretNameExpr + `)[ \t]+` + valueExpr),
		regexp.MustCompile(`(?i)Environment=.*?"\w*?(` + secretNameExpr + `)=([^"\n]+)"`),
	}
	// secretPatterns find a secret in their first group.
	secretPatterns = []struct {
		what string
		find *regexp.Regexp
	}{
		{JoinToken, regexp.MustCompile(`(?i)(picket\d\.[a-z0-9]{20,}(?:\.[a-z0-9]+)?)`)},
		{WitnessCode, regexp.MustCompile(`(?i)picket:[^\s/]+/[^\s/]+/([a-z2-7]{20,})`)},
		{WebLoginToken, regexp.MustCompile(`://\S*/#([\w.~-]{20,})`)},
		{PrivateKey, regexp.MustCompile(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z))`)},
		{IPMIOption, regexp.MustCompile(`(?:^|[\s"'])-P[ \t]*` + valueExpr)},
		{IPMIOption, regexp.MustCompile(`(?:ipmitool|lanplus).*?\s-k[ \t]*` + valueExpr)},
		{IPMIOption, regexp.MustCompile(`(?:ipmitool|lanplus).*?\s-y[ \t]*` + valueExpr)},
		{Credentials, regexp.MustCompile(`://[^\s/:@]*:([^\s/]+)@`)},
		{Credentials, regexp.MustCompile(`B(?:earer|asic) ([\w.~+/=-]{8,})`)},
	}
	urlPattern = regexp.MustCompile(`https?://[^\s/?#"']+/?([^\s"'\\]*[^\s"'\\,.:;)\]}])`)
)

// IsSecret reports whether a value is a secret by its name.
func IsSecret(name, value string) bool {
	return secretNamePattern.MatchString(name) && !IsSecretFile(name, value) && !nonSecretValuePattern.MatchString(value)
}

// IsSecretFile reports whether a value is, by its name, the path of a file that holds a secret.
func IsSecretFile(name, value string) bool {
	return strings.HasPrefix(value, "/") && secretNamePattern.MatchString(name) && fileNamePattern.MatchString(name)
}

// FindByPattern lists what looks like a secret in a text, and the files that it names as holding one.
func FindByPattern(text string) (found []Match, files []string) {
	for _, s := range secretPatterns {
		for _, at := range s.find.FindAllStringSubmatchIndex(text, -1) {
			found = append(found, trimDelimiters(text, Match{at[2], at[3], s.what}))
		}
	}
	for _, at := range urlPattern.FindAllStringSubmatchIndex(text, -1) {
		if state.IsSecretURL(text[at[0]:at[1]]) {
			found = append(found, Match{at[2], at[3], WebhookPath})
		}
	}
	for _, r := range settingPatterns {
		for done := 0; ; {
			at := r.FindStringSubmatchIndex(text[done:])
			if at == nil {
				break
			}
			name, m := text[done+at[2]:done+at[3]], trimDelimiters(text, Match{done + at[4], done + at[5], NamedSecret})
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

// trimDelimiters is a value without its quotes, or without the signs that end what it stands in.
func trimDelimiters(text string, m Match) Match {
	v := text[m.From:m.To]
	for _, q := range []string{`"`, `'`, `\"`} {
		if len(v) >= 2*len(q) && strings.HasPrefix(v, q) && strings.HasSuffix(v, q) {
			return Match{m.From + len(q), m.To - len(q), m.What}
		}
	}
	m.To = m.From + len(strings.TrimRight(v, `,}]"'`))
	return m
}

// MaskParams takes out of a text what seems to be a secret among the parameters that stand in the cluster file. It is for
// what people are shown of a program's output: a password may also be a word of a path that picket has to read.
func MaskParams(text string, params []state.Param) string {
	var secrets Set
	for _, p := range params {
		found, _ := FindByPattern(p.Value)
		if IsSecret(p.Name, p.Value) || state.IsSecretURL(p.Value) {
			found = []Match{{0, len(p.Value), NamedSecret}}
		}
		for _, m := range found {
			if m.To > m.From && m.What != IPMIOption { // to most programs -P is a port
				secrets.Add(p.Name, p.Value[m.From:m.To])
			}
		}
	}
	return Replace(text, secrets.Find(text), "***")
}
