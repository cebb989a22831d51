package doctor

import (
	"encoding/json"
	"net/url"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

const jsonLiteralExpr = `"(?:[^"\\\n]|\\.)*"`

var (
	// witnessAddressPattern captures the address of a witness store in the status or in a saved decision.
	witnessAddressPattern = lazyregexp.New(`"(?:witness|address)":\s*("(?:picket|s3|smb):(?:[^"\\\n]|\\.)*")`)
	// namedValuePattern matches a state.Param or a state.Attribute in JSON. redact.FindByPattern does not
	// recognize these as settings, because the name and the value are separate JSON strings.
	namedValuePattern = lazyregexp.New(`"name":\s*(` + jsonLiteralExpr + `),\s*(?:"boot":\s*` + jsonLiteralExpr + `,\s*)?"(value|file)":\s*(` + jsonLiteralExpr + `)`)
)

// learnState learns the secrets in a JSON member that shows the replicated state. The cluster configurations do not
// cover them: the witness address and the attributes of OCF agents are not part of any configuration, and a saved
// decision can hold the parameters of a configuration that the Raft log no longer has. seen holds the matches that were
// already learned, because saved decisions repeat nearly all of them.
func (r *redactor) learnState(text string, seen map[string]bool) {
	for _, m := range witnessAddressPattern.FindAllStringSubmatch(text, -1) {
		if !seen[m[0]] {
			seen[m[0]] = true
			r.learnWitness(unquoteJSON(m[1]))
		}
	}
	for _, m := range namedValuePattern.FindAllStringSubmatch(text, -1) {
		if seen[m[0]] {
			continue
		}
		seen[m[0]] = true
		switch name, value := unquoteJSON(m[1]), unquoteJSON(m[3]); {
		case m[2] == "file", redact.IsSecretFile(name, value):
			r.learnSecretFile(value)
		case redact.IsSecret(name, value):
			r.learnValue("a saved decision, at "+name, value)
		}
	}
}

// learnWitness learns the enrollment code of a witness server, or the contents of the credentials file of an S3
// or SMB witness store.
func (r *redactor) learnWitness(address string) {
	r.learnByPattern("the address of the witness", address)
	_, query, _ := strings.Cut(address, "?")
	if options, _ := url.ParseQuery(query); options.Has("credentials") {
		r.learnPossibleSecretFile(options.Get("credentials"))
	}
}

// unquoteJSON returns the value of a JSON string literal, or "" if the literal is not valid.
func unquoteJSON(literal string) (text string) {
	_ = json.Unmarshal([]byte(literal), &text)
	return text
}
