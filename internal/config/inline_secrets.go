package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/plaintext"
	"github.com/picket-ha/picket/internal/redact"
)

// literalAdvice ends the advice for something that only looks like a secret.
const literalAdvice = "; if it is not a secret, end the line with '" + plaintext.LiteralComment + "'"

// HasInlineSecrets reports whether a stored configuration contains a secret for which a new file would be refused.
func HasInlineSecrets(source string) bool {
	return readCluster(document{file: "", wasInUse: true}, []byte(source)).hasInlineSecrets
}

// isLiteral reports whether the line of n declares that it is meant as written. A comment cannot follow the lines of a block
// scalar, so for those it is the line of the key.
func (d *document) isLiteral(n *yaml.Node) bool {
	line, _ := positionOf(n)
	_, found := plaintext.CutLiteralComment(d.line(line))
	return found
}

// refuseSecret records that the given line contains a secret, unless it is declared literal. It shows no source line, because
// redacting that relies on the secret's context being on the same line.
func (d *document) refuseSecret(line, col int, fix, format string, args ...any) {
	if _, literal := plaintext.CutLiteralComment(d.line(line)); literal {
		return
	}
	if d.hasInlineSecrets = true; len(d.unsafes) < maxErrors {
		d.unsafes = append(d.unsafes, Diag{File: d.file, Line: line, Column: col, Text: fmt.Sprintf(format, args...), Fix: fix + literalAdvice})
	}
}

// refuseInlineSecrets refuses the apparent secrets in the file, whose whole text is replicated and displayed.
func (r *clusterReader) refuseInlineSecrets(root *yaml.Node) {
	var s Secrets
	s.collect(r.document, root, nil)
	for _, v := range slices.CompactFunc(s.Values, func(a, b SecretValue) bool { return a.at == b.at }) {
		isExternalized := slices.ContainsFunc(r.secrets, func(s Secret) bool { return strings.Contains(s.Password, v.Text) })
		if v.Keys[0] == "nodes" && isExternalized || v.Address && slices.Contains(v.Keys, "webhook") {
			continue // Apply moves the former to a file, and checkWebhookSecrets judges the latter by its format too.
		}
		line, col := positionOf(v.at)
		r.refuseSecret(line, col, secretAdvice(v), "'%s' appears to contain a secret, which everyone who can see the cluster configuration could read",
			clip(v.Keys[len(v.Keys)-1]))
	}
	r.refuseSecretsInComments()
	r.refuseCutPasswords()
}

// secretAdvice says how to keep v in a file.
func secretAdvice(v SecretValue) string {
	const store = ", and store %s in that file on every node with mode 0600"
	name, parent := v.Keys[len(v.Keys)-1], v.Keys[max(len(v.Keys)-2, 0)]
	file := "/etc/picket/alert.secret"
	if v.Keys[0] == "groups" && len(v.Keys) > 1 {
		file = "/etc/picket/" + clip(v.Keys[1]) + ".secret"
	}
	switch {
	case v.Keys[0] == "nodes":
		return "have the fence device read it from a file of mode 0600 (docs/reference/fence-devices.md)"
	case parent == "params" || parent == "headers":
		return fmt.Sprintf("write '%s: {file: /etc/picket/%[1]s}'"+store, clip(name), "the whole value")
	case v.element > 0 && (name == "args" || name == "command" || name == "to"):
		return fmt.Sprintf("write {file: %s} as element %d of the list"+store, file, v.element, "that whole element")
	case name == "args" || name == "to":
		return fmt.Sprintf("write '%s: [{file: %s}]'"+store, name, file, "the whole value")
	case name == "command":
		return fmt.Sprintf("write 'command: [/bin/sh, -c, {file: %s}]'"+store, file, "the whole command")
	case name == "send":
		return fmt.Sprintf("write a check such as 'command: [redis-cli, -a, {file: %s}, ping]'"+store, file, "the password")
	case name == "http":
		return fmt.Sprintf("send the secret in a header, as in 'headers: {Authorization: {file: %s}}'"+store, file, "its value")
	case name == "follow":
		return "set 'follow' to a script that reads the URL from a file of mode 0600"
	case name == "options":
		return fmt.Sprintf("write credentials=%s among the options"+store, file, "the login")
	case name == "pg_hba":
		return "move that rule to pg_hba.conf on every node"
	case name == "restore_backup" || strings.HasSuffix(name, "_command"):
		return fmt.Sprintf(`write "$(cat %s)" in its place`+store+" for the user postgres", file, "the secret")
	case parent == "parameters":
		return "move that parameter to postgresql.conf on every node"
	}
	return "have the program read it from a file of mode 0600"
}

// examplePasswordPattern matches what stands for a secret in an example.
var examplePasswordPattern = lazyregexp.New(`^([.xX]+|:?\*\*\*.*|<.*|[A-Z_]+|/.*)$`)

// refuseSecretsInComments refuses comments that contain a secret, such as a setting that was commented out.
func (d *document) refuseSecretsInComments() {
	for i, l := range d.lines {
		comment := l[len(stripUnquotedComment(l)):]
		if comment == "" || len(l) > maxLineLength {
			continue
		}
		found, _ := redact.FindByPattern(comment)
		if slices.ContainsFunc(found, func(m redact.Match) bool { return isSecretInComment(comment, m) }) {
			d.refuseSecret(i+1, strings.Index(l, "#")+1, "remove the comment",
				"this comment appears to contain a secret, which everyone who can see the cluster configuration could read")
		}
	}
}

// isSecretInComment tells a secret from prose, links and examples.
func isSecretInComment(comment string, m redact.Match) bool {
	before, text, after := comment[:m.From], comment[m.From:m.To], comment[m.To:]
	switch {
	case !redact.IsSecret("password", text) || examplePasswordPattern.MatchString(text):
		return false
	case m.What == redact.IPMIOption:
		return strings.Contains(comment, "ipmi") || strings.Contains(comment, "-H ")
	case m.What == redact.WebhookPath:
		return strings.Contains(comment, "hook")
	case m.What == redact.NamedSecret && strings.HasSuffix(before, ": "): // as in "password: see the vault"
		return !strings.HasPrefix(after, " ") || strings.TrimSpace(after) == "" || strings.ContainsAny(text, "0123456789")
	}
	return true
}

// wordBeforeHashPattern matches an unquoted word that is followed by a comment without the usual space after '#'.
var wordBeforeHashPattern = lazyregexp.New(`(\S+)\s+#\S`)

// refuseCutPasswords refuses the password of a fence device such as "Sommer #2024". YAML keeps only the first word, so the
// rest would stay in the file.
func (r *clusterReader) refuseCutPasswords() {
	for _, s := range r.secrets {
		line := r.line(s.Line)
		code := stripUnquotedComment(line)
		m := wordBeforeHashPattern.FindStringSubmatchIndex(line)
		if m != nil && m[3] <= len(code) && strings.HasSuffix(line[:m[3]], s.Password) {
			// The finding points to the start of the line, because the column of the '#' would reveal the length of the password.
			r.unsafeAt(s.Line, 1, "if the rest belongs to the password, store the whole password in a file; otherwise put a space after the '#'",
				"YAML reads ' #' as the start of a comment, so the password on this line ends there")
		}
	}
}
