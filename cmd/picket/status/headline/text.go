package headline

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxNamedGroups is how many groups a headline names. More are counted.
const maxNamedGroups = 4

// Names names a few groups, and counts many.
func Names[T ~string](groups []T) string {
	if len(groups) > maxNamedGroups {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return List(groups, maxNamedGroups)
}

// List names up to so many, and counts the rest: "a, b and 7 more".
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

// describeGroups makes a sentence of groups and their state: "db and web are DOWN".
func describeGroups[T ~string](groups []T, state string) string {
	if len(groups) == 1 {
		return Names(groups) + " is " + state
	}
	return Names(groups) + " are " + state
}

// DescribeNodeState makes a sentence of a node and its control.NodeStatus.State.
func DescribeNodeState(node, state string) string {
	switch state {
	case "fencing":
		return node + " is being fenced"
	case "fenced":
		return node + " was fenced"
	case "left":
		return node + " is offline"
	}
	return node + " is " + state
}

// RunAgain says that groups are served after an outage; one of no length is not known.
func RunAgain[T ~string](groups []T, downtime string) string {
	text := describeGroups(groups, "running again")
	if downtime != "" {
		text += " after " + downtime
	}
	return text
}

// FormatOutage says how long an outage was: at least so long, and at most; below zero where its begin is not known.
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

// riskyActionPattern matches the part of a remedy that ends with a command that can destroy data.
var riskyActionPattern = regexp.MustCompile(`(?:^|; )((?:only )?if [^;]*: picket (?:fence confirm [^ ;]+|group accept-loss [^;]+|witness overrule [^;]+))$`)

// LastResort stands before that part, wherever it is shown.
const LastResort = "last resort (a mistake can destroy data): "

// SplitAction takes the last resort off a remedy.
func SplitAction(action string) (harmless, risky string) {
	at := riskyActionPattern.FindStringSubmatchIndex(action)
	if at == nil {
		return action, ""
	}
	return action[:at[0]], action[at[2]:]
}

// SeenClauses holds the clauses that a reader has seen so far. A cause is told once, however many services, nodes and devices
// it concerns.
type SeenClauses map[string]bool

// numberPattern matches ages, counts and addresses: two clauses that differ only in them say the same. A name may end in a
// number, and does not match.
var numberPattern = regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`)

// clausePattern matches the parts of a sentence, each with its separator.
var clausePattern = regexp.MustCompile(`.*?(?:: |; |$)`)

// namePattern matches what may be the name of a node or a group.
var namePattern = regexp.MustCompile(`\w+(?:-\w+)*`)

// Normalize is what is left of a text without its figures, and without the names that are given.
func Normalize(text string, names ...string) string {
	return numberPattern.ReplaceAllString(strings.TrimRight(maskNames(text, names), ":;) "), "#")
}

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

// DropSeen returns a sentence without the clauses that were told before. The first clause stays, because it says what
// the sentence is about. fresh reports whether another new clause is left.
func (seen SeenClauses) DropSeen(text string) (rest string, hasNewClause bool) {
	skipped := false
	for i, c := range clausePattern.FindAllString(text, -1) {
		k := Normalize(c)
		if k == "" {
			continue
		}
		if i == 0 || !seen[k] {
			if skipped { // the next clause is not the cause of the one before the gap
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

// FirstClause cuts a sentence after its first clause.
func FirstClause(text string) (first, rest string) {
	first = clausePattern.FindString(text)
	return strings.TrimRight(first, ":; "), text[len(first):]
}

// splitHeading divides a text at its first colon into a heading and the rest. Headline.Sentence restores the text, and no
// decision depends on where it was divided.
func splitHeading(text string) (heading, rest string) {
	heading, rest, _ = strings.Cut(text, ": ")
	return heading, rest
}

// trimLeadingClause returns the part of text that follows prefix and its punctuation, or all of text if it has another beginning.
func trimLeadingClause(text, prefix string) string {
	return strings.TrimLeft(strings.TrimPrefix(text, prefix), ":; ")
}

// joinClauses joins the clauses that are not empty.
func joinClauses(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}
