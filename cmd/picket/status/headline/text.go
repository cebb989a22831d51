package headline

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
)

// maxNamedGroups is the maximum number of groups that a headline names. More groups are only counted.
const maxNamedGroups = 4

// Names lists the groups by name if there are few of them, and otherwise returns their number, as in "20
// groups".
func Names[T ~string](groups []T) string {
	if len(groups) > maxNamedGroups {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return List(groups, maxNamedGroups)
}

// List formats up to limit names and counts the rest, as in "a, b and 7 more". A single remaining name is
// listed rather than counted.
func List[T ~string](list []T, limit int) string {
	var names []string
	for _, n := range list {
		names = append(names, string(n))
	}
	if more := len(names) - limit; more > 1 {
		names = append(names[:limit], fmt.Sprintf("%d more", more))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// describeGroups returns a sentence that gives the state of groups, such as "db and web are DOWN".
func describeGroups[T ~string](groups []T, state string) string {
	if len(groups) == 1 {
		return Names(groups) + " is " + state
	}
	return Names(groups) + " are " + state
}

// DescribeNodeState returns a sentence that gives the state of a node. nodeState is a value of
// control.NodeStatus.State.
func DescribeNodeState(node, nodeState string) string {
	switch state.NodeState(nodeState) {
	case state.NodeFencing:
		return node + " is being fenced"
	case state.NodeFenced:
		return node + " was fenced"
	case state.NodeLeft:
		return node + " is offline"
	case state.NodeOnline, state.NodeJoining, state.NodeLost:
	}
	return node + " is " + nodeState
}

// RunAgain returns a sentence stating that groups are running again after an outage. downtime is the formatted
// length of the outage, or "" if it is unknown.
func RunAgain[T ~string](groups []T, downtime string) string {
	text := describeGroups(groups, "running again")
	if downtime != "" {
		text += " after " + downtime
	}
	return text
}

// FormatOutage formats the length of an outage that lasted between atLeast and atMost. A negative atMost means
// that the start of the outage is unknown. The result is "" if atLeast is not positive.
func FormatOutage(atLeast, atMost time.Duration) string {
	switch {
	case atLeast <= 0:
		return ""
	case atMost < 0:
		return formatDuration(atLeast) + " or more"
	case atMost >= atLeast+time.Second:
		return formatDuration(atLeast) + " to " + formatDuration(atMost)
	}
	return formatDuration(atLeast)
}

func formatDuration(d time.Duration) string {
	if d < 100*time.Millisecond {
		return d.Round(time.Millisecond).String()
	}
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// riskyActionPattern matches the final part of a remedy if that part ends with a command that can destroy data.
var riskyActionPattern = regexp.MustCompile(`(?:^|; )((?:only )?if [^;]*: picket (?:fence confirm [^ ;]+|group accept-loss [^;]+|witness overrule [^;]+))$`)

// LastResort is the warning that precedes the risky part of a remedy wherever it is shown.
const LastResort = "last resort (a mistake can destroy data): "

// SplitHarmlessAndRisky splits a remedy into its harmless part and a final part that can destroy data. Either may be
// empty.
func SplitHarmlessAndRisky(action string) (harmless, risky string) {
	at := riskyActionPattern.FindStringSubmatchIndex(action)
	if at == nil {
		return action, ""
	}
	return action[:at[0]], action[at[2]:]
}

// SeenClauses is the set of clauses that a reader has already seen. It is used to state a cause only once,
// however many groups, nodes and devices it affects.
type SeenClauses map[string]bool

// numberPattern matches ages, counts and addresses. Two clauses that differ only in these are considered the
// same. It does not match the digits at the end of a name.
var numberPattern = regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`)

// clausePattern matches one clause of a sentence, including its separator.
var clausePattern = regexp.MustCompile(`.*?(?:: |; |$)`)

// namePattern matches a word that may be the name of a node or a group.
var namePattern = regexp.MustCompile(`\w+(?:-\w+)*`)

// MaskNumbersAndNames replaces the numbers in text, and any of the given names, with placeholders, so that texts that
// differ only in those compare equal.
func MaskNumbersAndNames(text string, names ...string) string {
	return numberPattern.ReplaceAllString(strings.TrimRight(maskNames(text, names), ":;) "), "#")
}

// maskNames replaces each of the given names in text with an asterisk.
func maskNames(text string, names []string) string {
	if len(names) == 0 {
		return text
	}
	return namePattern.ReplaceAllStringFunc(text, func(w string) string {
		if slices.Contains(names, w) {
			return "*"
		}
		return w
	})
}

// DropSeen returns text without the clauses that were seen before, and adds its clauses to the set. The first
// clause is always kept, because it names the subject of the sentence. hasNewClause reports whether any other
// clause remains.
func (seen SeenClauses) DropSeen(text string) (rest string, hasNewClause bool) {
	skipped := false
	for i, c := range clausePattern.FindAllString(text, -1) {
		k := MaskNumbersAndNames(c)
		if k == "" {
			continue
		}
		if i == 0 || !seen[k] {
			if skipped { // Use a semicolon: this clause is not the cause of the one before the gap.
				rest = strings.TrimRight(rest, ":; ") + "; "
			}
			rest += c
			hasNewClause = hasNewClause || i > 0
		}
		skipped = i > 0 && seen[k]
		seen[k] = true
	}
	return strings.TrimRight(rest, ":; "), hasNewClause
}

// CutFirstClause splits a sentence after its first clause, dropping the separator.
func CutFirstClause(text string) (first, rest string) {
	first = clausePattern.FindString(text)
	return strings.TrimRight(first, ":; "), text[len(first):]
}

// splitHeading splits text at its first colon into a heading and the rest. control.Headline.Sentence restores
// the text, and no decision depends on where it was split.
func splitHeading(text string) (heading, rest string) {
	heading, rest, _ = strings.Cut(text, ": ")
	return heading, rest
}

// trimLeadingClause returns the part of text that follows prefix and its punctuation, or all of text if it does
// not start with prefix.
func trimLeadingClause(text, prefix string) string {
	return strings.TrimLeft(strings.TrimPrefix(text, prefix), ":; ")
}

// joinClauses joins the non-empty clauses with semicolons.
func joinClauses(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}
