package redact

import (
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Values of Match.What that FindByPattern returns.
const (
	JoinToken     = "a join token"
	WebLoginToken = "a web UI login token"
	PrivateKey    = "a private key"
	IPMIOption    = "a secret ipmitool option"
	NamedSecret   = "a value whose name suggests a secret"
	Credentials   = "credentials in a URL or an HTTP header"
	WebhookPath   = "the path of a webhook URL"
	// ClientPassword describes the ways in which health checks commonly log in to a service.
	ClientPassword = "a password for a client program or protocol"
	// WitnessCode describes the last part of picket:HOST/NAME/CODE.
	WitnessCode = "a witness enrollment code"
)

const (
	// secretNameExpr matches the end of a name that indicates a secret value.
	secretNameExpr = `(?:(?:passw(?:or)?d|passphrase|secret|token|community|credential|cookie|authorization|hexadecimal_kg|` +
		`(?:api|access|auth|routing|integration|private|license|ssh)[_-]?key)[\w-]*|` +
		`(?:pass|pwd|[_-]pw|psk|\bcred)(?:[_-]?file)?|(?:account|storage|libsodium)[_-]?key|(?:key|identity|url|header)[_-]?file)`
	// secretCommandExpr matches the end of the name of a command that prints a secret, such as ssl_passphrase_command.
	secretCommandExpr = `(?:passw(?:or)?d|passphrase|secret|token)[_-](?:command|cmd)`
	// valueExpr matches a single word or a quoted string, including one whose quotes a log has escaped.
	valueExpr = `("(?:[^"\\\n]|\\.|"")*"|'(?:[^'\n]|'')*'|\\"[^\n]*?\\"|\S+)`
	// argumentsExpr matches what lies between a program and one of its options, in a command line or in a list.
	argumentsExpr = `["']?,?[ \t](?:[^\n|;&]*?[ \t])?["']?`
	// literalExpr matches an argument that does not begin with a shell expansion.
	literalExpr = `("[^"$\n][^"\n]*"|'[^'\n]+'|[^\s$"'\\,]\S*)`
	// printedExpr matches a shell command that prints fixed text, and captures that text. A leading '%' belongs to a format or a placeholder.
	printedExpr = `(?:\becho(?:[ \t]+-[neE]+)*[ \t]|\bprintf(?:[ \t]+[\\"']*%s[\\n"']*)?[ \t]|<<<)[ \t]*'??` +
		`("[^"$%\x60\n][^"\n]*"|'[^'%\n][^'\n]*'|\\"[^$%\x60\n][^\n]*?\\"|[^\s$%\x60"'\\;|&<>-](?:[^\n;|&<>"']*[^\s;|&<>"'])?)`
)

var (
	secretNamePattern    = lazyregexp.New(`(?i)` + secretNameExpr + `$`)
	secretCommandPattern = lazyregexp.New(`(?i)` + secretCommandExpr + `$`)
	fileNamePattern      = lazyregexp.New(`(?i)(file|path|script|dir|cred|credentials?|(private|ssh)[_-]?key)$`)
	// nonSecretValuePattern matches values that are not secret despite their name: empty and boolean values, standard input,
	// OpenSSL's other sources, relative paths, picket's {file: PATH} references, the IDs of Proxmox API tokens, the next option, and the expansions of a shell.
	nonSecretValuePattern = lazyregexp.New(`(?i)^(|-|stdin|file:/.*|env:\w+|fd:\d+|(~|\.\.?)/.*|true|false|yes|no|on|off|none|null|\{(["']?file\b.*)?|[^\s@=]+@[^\s!=]+![^\s=]+|` +
		`(?-i:--[a-z][a-z-]*(=.*)?|\$[A-Z_][A-Z0-9_]*)|"?\$\(.*|\$\{\w+\}?)$`)
	// aboutSecretPattern matches the names of settings that only concern a secret, such as password_encryption.
	aboutSecretPattern = lazyregexp.New(`(?i)[_.-](encryption|command|cmd|ttl|timeout|length|lifetime|expiry|type|method|prompt|fd|stdin)$`)

	// settingPatterns capture a name in their first group and its value in the second.
	settingPatterns = []*lazyregexp.Regexp{
		lazyregexp.New(`(?i)(` + secretNameExpr + `)\\?["']?[ \t]*[=:][ \t]*(?:(?:Bearer|Basic|Token) )?` + valueExpr),
		lazyregexp.New(`(?i)(?:--[\w-]*?|(?:^|\s)-)(` + secretNameExpr + `)[ \t]+` + valueExpr),
		lazyregexp.New(`(?i)Environment=.*?"\w*?(` + secretNameExpr + `)=([^"\n]+)"`),
	}
	// secretPatterns capture a secret in their first group.
	secretPatterns = []struct {
		what string
		find *lazyregexp.Regexp
	}{
		{JoinToken, lazyregexp.New(`(?i)(picket\d\.[a-z0-9]{20,}(?:\.[a-z0-9]+)?)`)},
		{WitnessCode, lazyregexp.New(`(?i)picket:[^\s/]+/[^\s/]+/([a-z2-7]{20,})`)},
		{WebLoginToken, lazyregexp.New(`://\S*/#([\w.~-]{20,})`)},
		{PrivateKey, lazyregexp.New(`(?s)(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\z))`)},
		{IPMIOption, lazyregexp.New(`(?:^|[\s"'])-P[ \t]*` + valueExpr)},
		{IPMIOption, lazyregexp.New(`(?:ipmitool|lanplus).*?\s-k[ \t]*` + valueExpr)},
		{IPMIOption, lazyregexp.New(`(?:ipmitool|lanplus).*?\s-y[ \t]*` + valueExpr)},
		{Credentials, lazyregexp.New(`://[^\s/:@]*:([^\s/]+)@`)},
		{NamedSecret, lazyregexp.New(`(?i:` + secretCommandExpr + `)["']?[ \t]*[=:][^\n]*?` + printedExpr)},
		{Credentials, lazyregexp.New(`B(?:earer|asic) ([\w.~+/=-]{8,})`)},
	}
	// clientPasswordPatterns capture a password in their first group.
	clientPasswordPatterns = []*lazyregexp.Regexp{
		lazyregexp.New(`(?:redis|valkey|keydb)-cli` + argumentsExpr + `-a["']?[ \t,]+` + literalExpr),
		lazyregexp.New(`(?:mysql|mariadb)(?:-?(?:admin|show|dump|check))?` + argumentsExpr + `-p` + literalExpr),
		lazyregexp.New(`mongo(?:sh)?` + argumentsExpr + `-p["']?[ \t,]+` + literalExpr),
		lazyregexp.New(`ldap(?:search|whoami)` + argumentsExpr + `-w["']?[ \t,]+` + literalExpr),
		lazyregexp.New(`clustercheck["']?[ \t,]+["']?\w+["']?[ \t,]+` + literalExpr),
		lazyregexp.New(`(?:CLI_AUTH=|(?i:X-Auth): *)` + literalExpr),
		lazyregexp.New(`sshpass["', \t]+-p["', \t]*` + literalExpr),
		lazyregexp.New(`lftp` + argumentsExpr + `(?:-u|--user)["', \t]+[^\s,]+,` + literalExpr),
		lazyregexp.New(`smbclient` + argumentsExpr + `(?:-U|--user=?)["', \t]*[^\s%]+%` + literalExpr),
		lazyregexp.New(`openssl["', \t]+(?:enc|aes[\w-]+)` + argumentsExpr + `-[kK]["']?[ \t,]+` + literalExpr),
		lazyregexp.New(`\b7z[arz]?` + argumentsExpr + `-p` + literalExpr),
		lazyregexp.New(`\b(?:un)?zip` + argumentsExpr + `-P["']?[ \t,]+` + literalExpr),
		lazyregexp.New(printedExpr + `[ \t]*\|[^\n|;&]*(?:--passphrase-fd|--password-stdin|-pass(?:in)? stdin)`),
		lazyregexp.New(`(?:sqlplus|rman)` + argumentsExpr + `\w+/(\w[^\s@"'/]*)@`),
		lazyregexp.New(`curl` + argumentsExpr + `(?:-[fksSL]*u|--user["',\s=])["', \t]*[^\s:]*:` + literalExpr),
		lazyregexp.New(`(?i)(?:^|[\n"']|\\n)(?:auth|pass) (?:[\w-]+ )?(\S+?)(?:\r|\\r)`),
		lazyregexp.New(`(?:^|[\n"'])AUTH (?:[\w-]+ )?([^\s\\]+)(?:\n|\\n)`),
	}
	urlPattern = lazyregexp.New(`https?://[^\s/?#"']+/?([^\s"'\\]*[^\s"'\\,.:;)\]}])`)
)

// IsSecret reports whether the name of a setting indicates that its value is a secret.
func IsSecret(name, value string) bool {
	return secretNamePattern.MatchString(name) && !aboutSecretPattern.MatchString(name) && !IsSecretFile(name, value) &&
		!nonSecretValuePattern.MatchString(value)
}

// IsSecretCommand reports whether the name of a setting indicates that its value is a command that prints a secret. FindByPattern
// recognizes a secret in such a command only after that name.
func IsSecretCommand(name string) bool { return secretCommandPattern.MatchString(name) }

// IsSecretFile reports whether the name of a setting indicates that its value is the path of a file that
// contains a secret.
func IsSecretFile(name, value string) bool {
	return strings.HasPrefix(value, "/") && secretNamePattern.MatchString(name) && fileNamePattern.MatchString(name)
}

// FindByPattern returns the parts of text that look like secrets, and the paths of the files that text names as
// containing secrets.
func FindByPattern(text string) (found []Match, files []string) {
	found = FindClientPasswords(text)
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
			done += at[4] // Continue at the start of the value, because it may contain further comma-separated settings.
		}
	}
	return found, files
}

// FindClientPasswords returns the matches of FindByPattern that are a [ClientPassword].
func FindClientPasswords(text string) (found []Match) {
	for _, r := range clientPasswordPatterns {
		for _, at := range r.FindAllStringSubmatchIndex(text, -1) {
			found = append(found, trimDelimiters(text, Match{at[2], at[3], ClientPassword}))
		}
	}
	return found
}

// trimDelimiters shrinks m to exclude the quotes around the value or, if it is not quoted, any trailing commas,
// brackets and quotes.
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

// MaskParams replaces the values in params that appear to be secret with "***" wherever they occur in text.
// params are parameters from the cluster configuration. Use it only on program output that is shown to people,
// not on output that picket parses, because a password may also occur in a path that picket needs.
func MaskParams(text string, params []state.Param) string {
	var secrets Set
	for _, p := range params {
		found, _ := FindByPattern(p.Value)
		if IsSecret(p.Name, p.Value) || state.IsSecretURL(p.Value) {
			found = []Match{{0, len(p.Value), NamedSecret}}
		}
		for _, m := range found {
			if m.To > m.From && m.What != IPMIOption { // for most programs, -P specifies a port
				secrets.Add(p.Name, p.Value[m.From:m.To])
			}
		}
	}
	return Replace(text, secrets.Find(text), "***")
}

// ArgumentSecret is an apparent secret in a command line.
type ArgumentSecret struct {
	Index int // of the argument that contains it
	Text  string
}

// InArguments returns the apparent secrets in a list of arguments, and the files that the arguments name as containing
// secrets. An option and its value may be separate arguments.
func InArguments(args ...string) (secrets []ArgumentSecret, files []string) {
	line := strings.Join(args, " ")
	found, files := FindByPattern(line)
	for _, m := range found {
		text := line[m.From:m.To]
		// For programs other than ipmitool, -P is a port.
		if m.What == IPMIOption && !strings.Contains(line, "ipmi") || nonSecretValuePattern.MatchString(text) {
			continue
		}
		i := 0
		for end := len(args[0]); end <= m.From && i < len(args)-1; end += 1 + len(args[i]) {
			i++
		}
		secrets = append(secrets, ArgumentSecret{i, text})
	}
	return secrets, files
}
