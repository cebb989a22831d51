package doctor

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/redact"
)

// redactionMarker stands where a secret was.
const redactionMarker = "[removed]"

// The members that people write, with whatever they like in their comments.
const (
	clusterMember = "cluster.yaml"
	nodeMember    = "node.yaml"
	unitMember    = "unit.txt"
)

// The members that show the replicated state. decisionMemberPrefix is a prefix.
const (
	statusMember         = "status.json"
	decisionMemberPrefix = "decisions/"
)

const commentLabel = "a comment"

var (
	// yamlCommentPattern finds one of YAML. A '#' behind a blank in a quoted text is taken for one, too.
	yamlCommentPattern = regexp.MustCompile(`(?m)(?:^|[\s\p{Zs}\x{feff}"'\]},])#(.*\S)`)
	// unitCommentPattern finds those of a unit but for the names of its files, which systemctl puts there.
	unitCommentPattern = regexp.MustCompile(`(?m)^[ \t]*(?:# /\S+$|[#;](.*\S))`)
	// quotedCommentPattern finds the comment of a line that an error quotes.
	quotedCommentPattern = regexp.MustCompile(`\d \| [^#\n]*#(.*\S)`)

	jsonStringPattern    = regexp.MustCompile(jsonLiteralExpr + `:?`)
	jsonFieldNamePattern = regexp.MustCompile(`^"[a-zA-Z_]+":$`)
)

// redactor takes secrets out of the members of a bundle, and counts them.
type redactor struct {
	known redact.Set
	// hitsBySource count how often the secrets of each were found, and shapes what was found besides.
	hitsBySource, hitsByPattern map[string]int
	// unreadable says why a place could not be read; short are those with a secret that is not searched for.
	unreadable        map[string]string
	tooShort, visited map[string]bool
	// jsonCache are the strings of JSON so far: saved decisions repeat nearly all of them.
	jsonCache map[string]redactedString
}

type redactedString struct {
	text  string
	found []redact.Match
}

// redactMember returns a member without secrets. JSON stays JSON.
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

func (r *redactor) redactText(text string, comments *regexp.Regexp) string {
	found := r.findSecrets(text, comments)
	r.countHits(found)
	return redact.Replace(text, found, redactionMarker)
}

// redactJSONString cleans a string of JSON, which has its colon behind it where it is a key.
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
			b, _ := json.Marshal(redact.Replace(text, c.found, redactionMarker)) // of a string it never fails
			c.text = string(b) + quoted[len(literal):]
		}
		r.jsonCache[quoted] = c
	}
	r.countHits(c.found)
	return c.text
}

// findSecrets lists what is known, what has a shape, and the comments.
func (r *redactor) findSecrets(text string, comments *regexp.Regexp) []redact.Match {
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

// Redaction says what was taken out of a bundle, and what could not be. It names places, never what they hold.
type Redaction struct {
	// Found and NotFound are the places whose secrets were searched for.
	Found, NotFound []string
	// Shapes are the kinds of things that were taken out whatever they hold.
	Shapes []string
	// Unread are the places that could not be read, each with the reason.
	Unread []string
	// Short are the places of secrets that are too short to be searched for. String leaves them out: a reader of the
	// bundle would know what to guess.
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

// String is the report for people.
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
