package cli

import (
	"regexp"
	"strings"
	"testing"
)

// TestTopLevelHelp checks that the help fits on a console together with the next prompt, and that it names all top-level
// commands and only visible ones.
func TestTopLevelHelp(t *testing.T) {
	_, help, _ := runWithoutInput(t, false, "--help")
	checkConsoleText(t, help+modeTable)
	if strings.Count(help, "\n") > 23 {
		t.Errorf("the help is too long:\n%s", help)
	}
	root := Commands()
	root.InitDefaultCompletionCmd()
	taskRemarkOrArgument := regexp.MustCompile(`^.*  | \(.*?\)| [A-Z|]+`)
	listed := map[string]bool{}
	for line := range strings.SplitSeq(commandsByTask, "\n") {
		for entry := range strings.SplitSeq(taskRemarkOrArgument.ReplaceAllString(line, ""), ", ") {
			parent, children, _ := strings.Cut(entry, " ")
			listed[parent] = true
			for child := range strings.SplitSeq(children, "|") {
				path := strings.TrimSpace("picket " + parent + " " + child)
				c, _, _ := root.Find(strings.Fields(path)[1:])
				if c.CommandPath() != path || c.Hidden {
					t.Errorf("%s is not a visible command", path)
				}
			}
		}
	}
	for _, c := range visibleCommands(root) {
		if !listed[c.Name()] {
			t.Errorf("add %s to commandsByTask", c.CommandPath())
		}
	}
}
