package doctest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var (
	quoted = regexp.MustCompile(`'[^']*'|"[^"]*"`)
	// invocation matches picket where a shell would run it, and captures its arguments. They end at a shell operator, at
	// a comment, or at two spaces, which set off an explanation.
	invocation = regexp.MustCompile(`(?:^\s*|[#$|;&(] ?|\b(?:sudo|ssh \S+|exec \S+) )picket((?: [^\s|;&#<>)][^\s;)]*)+)`)
	// commandWord matches a word that could be a command, as opposed to a placeholder such as NODE.
	commandWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
	// sentenceVerbs follow the word picket in a quoted message, and never in a command line.
	sentenceVerbs = []string{"is", "has", "does", "can", "cannot", "will", "would"}
)

// A commandChecker checks command lines in the manual against the real command tree.
type commandChecker struct{ root *cobra.Command }

func newCommandChecker(root *cobra.Command) commandChecker {
	// cobra adds these only when a command runs.
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	return commandChecker{root}
}

// check returns an error if a line of code runs picket with a command or a flag that does not exist. Missing arguments
// are not an error, because the manual often mentions a command without them.
func (c commandChecker) check(line string) error {
	var errs []error
	for _, m := range invocation.FindAllStringSubmatch(quoted.ReplaceAllString(line, "TEXT"), -1) {
		args := strings.Fields(m[1])
		if slices.Contains(sentenceVerbs, args[0]) {
			continue
		}
		errs = append(errs, c.checkArgs(args))
	}
	return errors.Join(errs...)
}

func (c commandChecker) checkArgs(args []string) error {
	cmd, positional := c.root, false
	for i := 0; i < len(args); i++ {
		arg := strings.Trim(args[i], "[],")
		if len(arg) > 1 && arg[0] == '-' {
			name, _, hasValue := strings.Cut(arg, "=")
			flag := lookupFlag(cmd, name)
			if flag == nil {
				return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), name)
			}
			if flag.NoOptDefVal == "" && !hasValue {
				i++ // the flag's value
			}
			continue
		}
		if !positional && cmd.HasSubCommands() && commandWord.MatchString(arg) {
			if sub, _, _ := cmd.Find([]string{arg}); sub != cmd {
				cmd = sub
				continue
			}
			if cmd.ValidateArgs([]string{arg}) != nil {
				return fmt.Errorf("%s has no command %s", cmd.CommandPath(), arg)
			}
		}
		positional = true
	}
	return nil
}

// lookupFlag returns the flag of a command that is written as --name or -n, or nil.
func lookupFlag(cmd *cobra.Command, written string) *pflag.Flag {
	cmd.InitDefaultHelpFlag() // also merges the inherited flags
	if name, long := strings.CutPrefix(written, "--"); long {
		return cmd.Flags().Lookup(name)
	}
	return cmd.Flags().ShorthandLookup(written[1:2])
}
