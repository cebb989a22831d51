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

// redacted stands where a secret was.
const redacted = "[removed]"

// The members that people write, with whatever they like in their comments.
const (
	clusterMember = "cluster.yaml"
	nodeMember    = "node.yaml"
	unitMember    = "unit.txt"
)

// The members that show the replicated state. decisionMembers is a prefix.
const (
	statusMember    = "status.json"
	decisionMembers = "decisions/"
)

const aComment = "a comment"

var (
	// comment finds one of YAML. A '#' behind a blank in a quoted text is taken for one, too.
	comment = regexp.MustCompile(`(?m)(?:^|[\s\p{Zs}\x{feff}"'\]},])#(.*\S)`)
	// unitComment finds those of a unit but for the names of its files, which systemctl puts there.
	unitComment = regexp.MustCompile(`(?m)^[ \t]*(?:# /\S+$|[#;](.*\S))`)
	// quotedComment finds the comment of a line that an error quotes.
	quotedComment = regexp.MustCompile(`\d \| [^#\n]*#(.*\S)`)

	jsonString = regexp.MustCompile(jsonLiteral + `:?`)
	jsonField  = regexp.MustCompile(`^"[a-zA-Z_]+":$`)
)

// redactor takes secrets out of the members of a bundle, and counts them.
type redactor struct {
	known redact.Set
	// places count how often the secrets of each were found, and shapes what was found besides.
	places, shapes map[string]int
	// unread says why a place could not be read; short are those with a secret that is not searched for.
	unread      map[string]string
	short, read map[string]bool
	// cleaned are the strings of JSON so far: saved decisions repeat nearly all of them.
	cleaned map[string]cleaned
}

type cleaned struct {
	text  string
	found []redact.Match
}

// clean returns a member without secrets. JSON stays JSON.
func (r *redactor) clean(m member) string {
	switch {
	case m.name == clusterMember, m.name == nodeMember:
		return r.cleanText(m.text, comment)
	case m.name == unitMember:
		return r.cleanText(m.text, unitComment)
	case json.Valid([]byte(m.text)), strings.HasSuffix(m.name, ".ndjson"):
		return jsonString.ReplaceAllStringFunc(m.text, r.cleanString)
	}
	return r.cleanText(m.text, quotedComment)
}

func (r *redactor) cleanText(text string, comments *regexp.Regexp) string {
	found := r.find(text, comments)
	r.count(found)
	return redact.Replace(text, found, redacted)
}

// cleanString cleans a string of JSON, which has its colon behind it where it is a key.
func (r *redactor) cleanString(quoted string) string {
	c, ok := r.cleaned[quoted]
	if !ok {
		c.text = quoted
		literal := strings.TrimSuffix(quoted, ":")
		var text string
		if !jsonField.MatchString(quoted) && json.Unmarshal([]byte(literal), &text) == nil {
			c.found = r.find(text, quotedComment)
		}
		if len(c.found) > 0 {
			b, _ := json.Marshal(redact.Replace(text, c.found, redacted)) // of a string it never fails
			c.text = string(b) + quoted[len(literal):]
		}
		r.cleaned[quoted] = c
	}
	r.count(c.found)
	return c.text
}

// find lists what is known, what has a shape, and the comments.
func (r *redactor) find(text string, comments *regexp.Regexp) []redact.Match {
	found := r.known.Find(text)
	shaped, _ := redact.FindByPattern(text)
	for _, m := range shaped {
		if m.From < m.To && strings.Trim(text[m.From:m.To], "*") != "" {
			found = append(found, m)
		}
	}
	for _, at := range comments.FindAllStringSubmatchIndex(text, -1) {
		if at[2] >= 0 {
			found = append(found, redact.Match{From: at[2], To: at[3], What: aComment})
		}
	}
	return found
}

func (r *redactor) count(found []redact.Match) {
	for _, m := range found {
		if _, ok := r.places[m.What]; ok {
			r.places[m.What]++
		} else {
			r.shapes[m.What]++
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
	for _, place := range slices.Sorted(maps.Keys(r.places)) {
		if r.places[place] > 0 {
			out.Found = append(out.Found, place)
		} else {
			out.NotFound = append(out.NotFound, place)
		}
	}
	for _, place := range slices.Sorted(maps.Keys(r.unread)) {
		out.Unread = append(out.Unread, place+": "+r.unread[place])
	}
	out.Shapes, out.Short = slices.Sorted(maps.Keys(r.shapes)), slices.Sorted(maps.Keys(r.short))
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
		fmt.Sprintf("secrets shorter than %d characters, or secrets that a program has encoded in its own way", minSecret))
	return b.String()
}
