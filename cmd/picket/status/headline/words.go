package headline

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// maxNamed is how many groups a headline names. More are counted.
const maxNamed = 4

// Names names a few groups, and counts many.
func Names[T ~string](groups []T) string {
	if len(groups) > maxNamed {
		return fmt.Sprintf("%d groups", len(groups))
	}
	return List(groups, maxNamed)
}

// List names up to so many, and counts the rest: "a, b and 7 more".
func List[T ~string](list []T, most int) string {
	var names []string
	for _, n := range list {
		names = append(names, string(n))
	}
	if more := len(names) - most; more > 1 {
		names = append(names[:most], fmt.Sprintf("%d more", more))
	}
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// are makes a sentence of groups and their state: "db and web are DOWN".
func are[T ~string](groups []T, state string) string {
	if len(groups) == 1 {
		return Names(groups) + " is " + state
	}
	return Names(groups) + " are " + state
}

// NodeIs makes a sentence of a node and its control.NodeStatus.State.
func NodeIs(node, state string) string {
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
func RunAgain[T ~string](groups []T, down string) string {
	text := are(groups, "running again")
	if down != "" {
		text += " after " + down
	}
	return text
}

// Outage says how long an outage was: at least so long, and at most; below zero where its begin is not known.
func Outage(least, most time.Duration) string {
	switch {
	case least <= 0:
		return ""
	case most < 0:
		return duration(least) + " or more"
	case most >= least+time.Second:
		return duration(least) + " to " + duration(most)
	}
	return duration(least)
}

func duration(d time.Duration) string {
	if d < 100*time.Millisecond {
		return d.Round(time.Millisecond).String()
	}
	if d < time.Minute {
		return fmt.Sprintf("%.1fs", d.Seconds())
	}
	return d.Round(time.Second).String()
}

// risky matches the part of a remedy that ends with a command that can destroy data.
var risky = regexp.MustCompile(`(?:^|; )((?:only )?if [^;]*: picket (?:fence confirm [^ ;]+|group accept-loss [^;]+|witness overrule [^;]+))$`)

// LastResort stands before that part, wherever it is shown.
const LastResort = "last resort (a mistake can destroy data): "

// SplitAction takes the last resort off a remedy.
func SplitAction(action string) (harmless, last string) {
	at := risky.FindStringSubmatchIndex(action)
	if at == nil {
		return action, ""
	}
	return action[:at[0]], action[at[2]:]
}

// Said holds the clauses that a reader has seen so far. A cause is told once, however many services, nodes and devices
// it concerns.
type Said map[string]bool

// numbers matches ages, counts and addresses: two clauses that differ only in them say the same. A name may end in a
// number, and does not match.
var numbers = regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`)

// clauses matches the parts of a sentence, each with its separator.
var clauses = regexp.MustCompile(`.*?(?:: |; |$)`)

// word matches what may be the name of a node or a group.
var word = regexp.MustCompile(`\w+(?:-\w+)*`)

// Gist is what is left of a text without its figures, and without the names that are given.
func Gist(text string, names ...string) string {
	return numbers.ReplaceAllString(strings.TrimRight(nameless(text, names), ":;) "), "#")
}

func nameless(text string, names []string) string {
	if len(names) == 0 {
		return text
	}
	return word.ReplaceAllStringFunc(text, func(w string) string {
		if slices.Contains(names, w) {
			return "*"
		}
		return w
	})
}

// Unsaid returns a sentence without the clauses that were told before. The first clause stays, because it says what
// the sentence is about. fresh reports whether another new clause is left.
func (h Said) Unsaid(text string) (rest string, fresh bool) {
	skipped := false
	for i, c := range clauses.FindAllString(text, -1) {
		k := Gist(c)
		if k == "" {
			continue
		}
		if i == 0 || !h[k] {
			if skipped { // the next clause is not the cause of the one before the gap
				rest = strings.TrimRight(rest, ":; ") + "; "
			}
			rest += c
			fresh = fresh || i > 0
		}
		skipped = i > 0 && h[k]
		h[k] = true
	}
	return strings.TrimRight(rest, ":; "), fresh
}

// FirstClause cuts a sentence after its first clause.
func FirstClause(text string) (first, rest string) {
	first = clauses.FindString(text)
	return strings.TrimRight(first, ":; "), text[len(first):]
}

// layOut divides a text at its first colon into a heading and the rest. Headline.Sentence restores the text, and no
// decision depends on where it was divided.
func layOut(text string) (heading, rest string) {
	heading, rest, _ = strings.Cut(text, ": ")
	return heading, rest
}

// after returns the part of text that follows prefix and its punctuation, or all of text if it has another beginning.
func after(text, prefix string) string {
	return strings.TrimLeft(strings.TrimPrefix(text, prefix), ":; ")
}

// join joins the clauses that are not empty.
func join(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), "; ")
}
