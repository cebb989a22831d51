package reason

import (
	"regexp"
	"slices"
	"strings"
)

// This file interprets text that has no structure: the errors of resources and fence devices, and the sentences in the Raft
// log. No other code may base a decision on wording.

// remedyPrefixes lists the beginnings of the commands that a resource may suggest in an error message, after
// the cause and a colon.
var remedyPrefixes = []string{"chmod ", "chown ", "systemctl ", "install "}

// ResourceFix is the remedy that a resource suggests in an error message. The zero value means that there is none.
type ResourceFix struct {
	step Step
	// onEachNode is set if the step already says that it is needed on all nodes.
	onEachNode bool
}

// Exists reports whether the resource has suggested anything.
func (f ResourceFix) Exists() bool { return f.step != Step{} }

// String returns the remedy without naming a node.
func (f ResourceFix) String() string { return f.step.String() }

// On returns the remedy for the nodes that reported the error. They precede the command, so that it can be copied.
func (f ResourceFix) On(nodes ...string) Step {
	if !f.onEachNode {
		f.step.Text = "on " + strings.Join(nodes, " and ") + ", " + f.step.Text
	}
	return f.step
}

// ParseResourceError splits a resource's error message into a shortened cause and the suggested remedy. The caller must
// name the node.
func ParseResourceError(message string) (cause string, fix ResourceFix) {
	cause = NameNode(message, "")
	if id, rest, ok := strings.Cut(strings.TrimPrefix(cause, "resource "), " failed to start: "); ok && rest != "" {
		if _, name, _ := strings.Cut(id, ":"); !strings.Contains(rest, name) {
			rest = id + ": " + rest
		}
		cause = rest
	}
	for _, v := range remedyPrefixes {
		if i := strings.LastIndex(cause, ": "+v); i > 0 {
			return parseResourceFix(cause[:i], cause[i+2:])
		}
	}
	return cause, ResourceFix{}
}

// parseResourceFix moves the clause that introduces advice from the end of cause into the remedy.
func parseResourceFix(cause, advice string) (string, ResourceFix) {
	if strings.Count(cause, "(") > strings.Count(cause, ")") && strings.HasSuffix(advice, ")") {
		advice = strings.TrimSuffix(advice, ")")
		cause = strings.TrimSuffix(cause+")", " (run)")
	}
	if strings.HasPrefix(advice, "install ") && !strings.HasPrefix(advice, "install -") { // This is the verb, not install(1).
		return cause, ResourceFix{step: Do(advice)}
	}
	if i := strings.LastIndex(cause, "; "); i >= 0 {
		clause := cause[i+2:]
		onEachNode := strings.HasSuffix(clause, "run on each node")
		if onEachNode || clause == "run" || strings.HasSuffix(clause, ", run") {
			return cause[:i], ResourceFix{Run(clause, advice), onEachNode}
		}
	}
	return cause, ResourceFix{step: Run("run", advice)}
}

// NameNode rewrites an error that a resource or a fence device has reported on the given node for a reader on another node.
// If node is empty, the location is left out.
func NameNode(message, node string) string {
	if node != "" {
		node = " on " + node
	}
	return strings.Replace(message, " on this node", node, 1)
}

// ParseIdentityConflict splits the message with which a reserved disk reports two indistinguishable nodes.
func ParseIdentityConflict(message string) (conflict, remedy string) {
	if i := strings.Index(message, ": give "); i >= 0 {
		return message[:i], message[i+2:]
	}
	return message, ""
}

// AwaitsRestartedBMC reports whether the error of a fencing attempt says that it only waits until a restarted BMC can be
// trusted. The Raft log has that fact only as text.
func AwaitsRestartedBMC(message string) bool {
	return strings.Contains(message, "the wait for a reliable status")
}

// ParseChange interprets a sentence in which the Raft log describes a configuration change. It reports whether the change
// concerns the group, and whether it can make a resource of that group fail.
func ParseChange(sentence, group string) (concernsGroup, mayCauseFailure bool) {
	concernsGroup = strings.HasPrefix(sentence, "group "+group+" ")
	isHarmless := slices.ContainsFunc([]string{" is new", " client_check", "(client_check)", " before a planned stop"},
		func(suffix string) bool { return strings.HasSuffix(sentence, suffix) })
	return concernsGroup, concernsGroup && (!isHarmless || strings.Contains(sentence, " is removed, "))
}

var (
	// numberPattern matches ages, counts and addresses, but not the digits at the end of a name.
	numberPattern    = regexp.MustCompile(`\b[0-9][0-9a-zµ.:]*`)
	durationPattern  = regexp.MustCompile(`\b([0-9.]+(ms|µs|h|m|s))+\b`)
	runDetailPattern = regexp.MustCompile(`\d\d:\d\d:\d\d([.,]\d+)?|[(\[]\d{3,}[)\]]|(?i)\bpid[ =:]+\d+|\b\d+#\d+\b|\b\d+:[CMSX] `)
	// namePattern matches a word that may be the name of a node or a group.
	namePattern = regexp.MustCompile(`\w+(?:-\w+)*`)
)

// MaskNumbers replaces the numbers in an error message, so that messages that differ only in those compare equal.
func MaskNumbers(message string) string { return numberPattern.ReplaceAllString(message, "#") }

// MaskDurations is like MaskNumbers, but replaces only durations. A different exit code or address is a different error.
func MaskDurations(message string) string { return durationPattern.ReplaceAllString(message, "#") }

// MaskRunDetails is like MaskNumbers, but replaces only the times and process IDs in which two runs of a program differ.
func MaskRunDetails(message string) string { return runDetailPattern.ReplaceAllString(message, "#") }

// MaskNames is like MaskNumbers, but replaces the given names of nodes or groups.
func MaskNames(message string, names ...string) string {
	if len(names) == 0 {
		return message
	}
	return namePattern.ReplaceAllStringFunc(message, func(word string) string {
		if slices.Contains(names, word) {
			return "*"
		}
		return word
	})
}

// Mentions reports whether a message contains the name of a node or a group as a word.
func Mentions(message, name string) bool {
	return slices.Contains(namePattern.FindAllString(message, -1), name)
}
