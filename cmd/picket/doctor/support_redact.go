package doctor

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
)

// redactionMarker is the text that replaces a secret.
const redactionMarker = "[removed]"

// Names of the members that users edit, whose comments may contain anything.
const (
	clusterMember = "cluster.yaml"
	nodeMember    = "node.yaml"
	unitMember    = "unit.txt"
)

// Names of the members that show the replicated state.
const (
	statusMember         = "status.json"
	decisionMemberPrefix = "decisions/"
)

const commentLabel = "a comment"

var (
	// yamlCommentPattern captures the text of a YAML comment. It also matches a '#' that follows a space inside
	// a quoted string.
	yamlCommentPattern = lazyregexp.New(`(?m)(?:^|[\s\p{Zs}\x{feff}"'\]},])#(.*\S)`)
	// unitCommentPattern captures the text of a comment in a unit file, except for the file name headers that
	// "systemctl cat" adds.
	unitCommentPattern = lazyregexp.New(`(?m)^[ \t]*(?:# /\S+$|[#;](.*\S))`)
	// quotedCommentPattern captures the comment on a source line that a configuration error quotes.
	quotedCommentPattern = lazyregexp.New(`\d \| [^#\n]*#(.*\S)`)

	jsonStringPattern    = lazyregexp.New(jsonLiteralExpr + `:?`)
	jsonFieldNamePattern = lazyregexp.New(`^"[a-zA-Z_]+":$`)
)

// redactor removes secrets from the members of a bundle and counts them. It first learns the known secrets from
// their sources, such as files and configuration keys, and then removes those and anything else that looks like
// a secret.
type redactor struct {
	known redact.Set
	// hitsBySource counts the occurrences of each source's secrets, and has an entry for every source that was
	// learned. hitsByPattern counts all other matches by kind.
	hitsBySource, hitsByPattern map[string]int
	// unreadable maps each source that could not be read to the reason.
	unreadable map[string]string
	// tooShort holds the sources of secrets that are too short to search for, and visited holds the files that
	// were already read.
	tooShort, visited map[string]bool
	// jsonCache holds the result for each JSON string seen so far, because saved decisions repeat nearly all of
	// their strings.
	jsonCache map[string]redactedString
}

// redactedString is a JSON string literal after redaction, with the matches that were removed.
type redactedString struct {
	text  string
	found []redact.Match
}

// redactMember returns the text of m with its secrets removed. Valid JSON remains valid.
func (r *redactor) redactMember(m bundleMember) string {
	switch {
	case m.name == clusterMember, m.name == nodeMember:
		return r.redactText(m.text, yamlCommentPattern)
	case m.name == unitMember:
		return r.redactText(m.text, unitCommentPattern)
	case json.Valid([]byte(m.text)), strings.HasSuffix(m.name, ".ndjson"):
		return jsonStringPattern.ReplaceAllStringFunc(m.text, r.redactJSONString)
	}
	return r.redactText(m.text, quotedCommentPattern)
}

func (r *redactor) redactText(text string, comments *lazyregexp.Regexp) string {
	found := r.findSecrets(text, comments)
	r.countHits(found)
	return redact.Replace(text, found, redactionMarker)
}

// redactJSONString redacts one JSON string literal. If the literal is an object key, quoted includes the colon
// after it.
func (r *redactor) redactJSONString(quoted string) string {
	c, ok := r.jsonCache[quoted]
	if !ok {
		c.text = quoted
		literal := strings.TrimSuffix(quoted, ":")
		var text string
		if !jsonFieldNamePattern.MatchString(quoted) && json.Unmarshal([]byte(literal), &text) == nil {
			c.found = r.findSecrets(text, quotedCommentPattern)
		}
		if len(c.found) > 0 {
			b, _ := json.Marshal(redact.Replace(text, c.found, redactionMarker)) // Encoding a string cannot fail.
			c.text = string(b) + quoted[len(literal):]
		}
		r.jsonCache[quoted] = c
	}
	r.countHits(c.found)
	return c.text
}

// findSecrets returns the matches in text of known secrets, of patterns that look like secrets, and of
// comments.
func (r *redactor) findSecrets(text string, comments *lazyregexp.Regexp) []redact.Match {
	found := r.known.Find(text)
	byPattern, _ := redact.FindByPattern(text)
	for _, m := range byPattern {
		if m.From < m.To && strings.Trim(text[m.From:m.To], "*") != "" {
			found = append(found, m)
		}
	}
	for _, at := range comments.FindAllStringSubmatchIndex(text, -1) {
		if at[2] >= 0 {
			found = append(found, redact.Match{From: at[2], To: at[3], What: commentLabel})
		}
	}
	return found
}

func (r *redactor) countHits(found []redact.Match) {
	for _, m := range found {
		if _, ok := r.hitsBySource[m.What]; ok {
			r.hitsBySource[m.What]++
		} else {
			r.hitsByPattern[m.What]++
		}
	}
}

// Redaction summarizes what was removed from a support bundle and what could not be checked. It names the
// sources of secrets, such as files and configuration keys, but never the secrets themselves.
type Redaction struct {
	// Found lists the sources whose secrets were found and removed. NotFound lists those whose secrets were
	// searched for but did not occur.
	Found, NotFound []string
	// Shapes lists the kinds of text, such as comments, that were removed because they matched a pattern.
	Shapes []string
	// Unread lists the sources that could not be read, each with the reason.
	Unread []string
	// Short lists the sources of secrets that are too short to search for. String omits them, because that
	// would tell a reader of the bundle which secrets are easy to guess.
	Short []string
}

func (r *redactor) report() (out Redaction) {
	for _, source := range slices.Sorted(maps.Keys(r.hitsBySource)) {
		if r.hitsBySource[source] > 0 {
			out.Found = append(out.Found, source)
		} else {
			out.NotFound = append(out.NotFound, source)
		}
	}
	for _, source := range slices.Sorted(maps.Keys(r.unreadable)) {
		out.Unread = append(out.Unread, source+": "+r.unreadable[source])
	}
	out.Shapes, out.Short = slices.Sorted(maps.Keys(r.hitsByPattern)), slices.Sorted(maps.Keys(r.tooShort))
	return out
}

// String returns a human-readable summary.
func (d Redaction) String() string {
	var b strings.Builder
	list := func(head string, items ...string) {
		if len(items) > 0 {
			b.WriteString(head + "\n  " + strings.Join(items, "\n  ") + "\n")
		}
	}
	list("Removed the secrets from:", d.Found...)
	list("Searched for, but did not find, the secrets from:", d.NotFound...)
	list("Removed because it looks like a secret:", d.Shapes...)
	list("NOT searched for, because these sources are unreadable on this machine:", d.Unread...)
	list("The bundle still contains node names, addresses and user names. Review it before you share it, because it may also contain:",
		"secrets that are not marked as such, for example a script argument or a parameter with an ordinary name",
		"secrets that a service reads from its own files, that exist only on another node, or that have since been changed",
		fmt.Sprintf("secrets shorter than %d characters, or secrets that a program has encoded in its own way", minSecretLength))
	return b.String()
}
