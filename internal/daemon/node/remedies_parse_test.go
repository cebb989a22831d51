//go:build integration

package node

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/cli"
)

// placeholder replaces the parts of a message that are known only at run time.
const placeholder = "¿"

// proseAfterPicket lists the words that follow "picket" when it is the subject of a sentence rather than a
// command.
var proseAfterPicket = []string{"on", "looks", "goes", "itself", "there", "that", "and", "at", "as", "does", "puts", "resets", "when", "has", "again",
	"changed", "checks", "continues", "is", "keeps", "opens", "retries", "rolls", "starts", "stops", "then", "waits"}

// unitNamePrefixes lists the words that precede "picket" when it names the systemd unit.
var unitNamePrefixes = []string{"-u", "start", "stop", "enable", "cat"}

// findPicketCommands returns the argument lists of the picket commands that text tells the user to run. A
// command ends after its required arguments and flags, and any further words belong to the sentence. argValues
// supplies the values of arguments that the text leaves open, such as NODE.
func findPicketCommands(text string, argValues map[string]string) (list [][]string, err error) {
	parts := regexp.MustCompile(`(?:^|[ (])picket `).Split(text, -1)
	for i, rest := range parts[1:] {
		words, before := strings.Fields(rest), strings.Fields(parts[i])
		if len(words) == 0 || slices.Contains(proseAfterPicket, strings.TrimRight(words[0], ",;:.)")) ||
			len(before) > 0 && slices.Contains(unitNamePrefixes, before[len(before)-1]) {
			continue
		}
		args, err := parsePicketCommand(words, argValues)
		if err != nil {
			return nil, fmt.Errorf("picket %s: %w", rest, err)
		}
		list = append(list, args)
	}
	return list, nil
}

// parsePicketCommand parses one command from the beginning of words.
func parsePicketCommand(words []string, argValues map[string]string) ([]string, error) {
	c, ended := cli.Commands(), false
	var out []string
	next := func() string { // next consumes a word. It returns "" after the end of the command.
		if ended || len(words) == 0 {
			return ""
		}
		w := strings.TrimRight(words[0], ",;:.)")
		ended, words = w != words[0], words[1:]
		return w
	}
	for len(words) > 0 && !ended {
		i := slices.IndexFunc(c.Commands(), func(x *cobra.Command) bool { return x.Name() == strings.TrimRight(words[0], ",;:.)") })
		if i < 0 {
			break
		}
		c = c.Commands()[i]
		out = append(out, next())
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("there is no such command")
	}
	flags := func() error {
		for !ended && len(words) > 0 && strings.HasPrefix(words[0], "--") {
			w := next()
			f := c.Flags().Lookup(strings.TrimPrefix(w, "--"))
			if f == nil {
				return fmt.Errorf("%s has no flag %s", c.CommandPath(), w)
			}
			if out = append(out, w); f.NoOptDefVal == "" {
				out = append(out, next())
			}
		}
		return nil
	}
	for _, param := range strings.Fields(c.Use)[1:] {
		if err := flags(); err != nil {
			return nil, err
		}
		if strings.HasPrefix(param, "[") || strings.HasPrefix(param, "--") {
			break
		}
		w := next()
		if v, ok := argValues[param]; ok && (w == placeholder || w == param) {
			w = v
		}
		if w == "" || !slices.Contains(mapValues(argValues), w) {
			return nil, fmt.Errorf("its %s is missing or wrong: %q", param, w)
		}
		out = append(out, w)
	}
	return out, flags()
}

func mapValues(m map[string]string) (out []string) {
	for _, v := range m {
		out = append(out, v)
	}
	return out
}

// stringsInSource returns the string expressions in the given Go files, with placeholder for the parts that are
// not literals.
func stringsInSource(t *testing.T, files ...string) []string {
	t.Helper()
	var out []string
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			switch x := n.(type) {
			case *ast.ImportSpec, *ast.Field:
				return false
			case *ast.BinaryExpr, *ast.BasicLit:
				text, ok := evalStringExpr(x.(ast.Expr))
				if ok {
					out = append(out, text)
				}
				return !ok
			}
			return true
		})
	}
	return out
}

var formatVerbPattern = regexp.MustCompile(`%[0-9.]*[a-z]`)

// evalStringExpr joins a concatenation of strings and replaces format verbs and non-literal operands with
// placeholder. ok reports whether x contains a string literal.
func evalStringExpr(x ast.Expr) (text string, ok bool) {
	switch x := x.(type) {
	case *ast.BasicLit:
		s, err := strconv.Unquote(x.Value)
		return formatVerbPattern.ReplaceAllString(s, placeholder), err == nil && x.Kind == token.STRING
	case *ast.BinaryExpr:
		a, ok := evalStringExpr(x.X)
		b, okY := evalStringExpr(x.Y)
		return a + b, x.Op == token.ADD && (ok || okY)
	}
	return placeholder, false
}

// reviewedShellCommands maps the commands other than picket that remedies may recommend to their effect on the
// machine's services.
var reviewedShellCommands = map[string]string{
	"reboot":                            "said of a disk that picket cannot write to any more: its services move in any case",
	"systemctl start picket":            "starts the daemon where none runs",
	"systemctl stop picket":             "hands its groups over in order first; said of a node that does not vote, or is no part of the cluster",
	"systemctl enable picket":           "starts nothing now",
	"systemctl enable":                  "named as what may have started a second copy",
	"systemctl mask":                    "of sleep only: nothing that runs is touched",
	"systemctl daemon-reexec":           "systemd reads its own settings anew; services run on (systemctl(1))",
	"systemctl daemon-reload":           "systemd reads its units anew; services run on (systemctl(1))",
	"systemctl unmask picket-":          "starts nothing now",
	"systemctl edit picket-launcher":    "writes a drop-in, which counts for what is started later",
	"systemctl restart picket-launcher": "leaves services alone (TestConfined of integration/packages)",
	"systemctl cat picket":              "shows",
	"journalctl -u picket":              "shows",
	"dmesg":                             "shows",
	"df -h":                             "shows",
	"df -i":                             "shows",
	"iostat -x 1":                       "shows",
	"nft list ruleset":                  "shows",
	"ip link show":                      "shows",
	"ip link on":                        "shows",
	"ip link; dmesg":                    "shows",
	"ip link set":                       "sets a link's NIC up that is down",
	"ip route add":                      "restores the route from a link to its subnet or to a peer",
	"ip addr del":                       "of a link's address that the kernel refuses to use",
	"ip addr add":                       "gives it back, so that the kernel asks again",
	"timedatectl set-ntp true":          "picket counts no time by that clock",
	"sysctl net.ipv4.conf.":             "loosens a filter that drops heartbeats",
	"sysctl net/ipv4/conf/":             "loosens a filter that drops the packets of clients",
	"sysctl kernel.panic=5":             "only matters after a panic",
	"ethtool -K":                        "of receive offload only",
	"ethtool -C":                        "of interrupt delays only",
	"echo '$nrconf{override_rc}{qr(^":   "keeps needrestart from picket",
}

// shellCommandPattern matches a system command at a position in a sentence where a command can begin.
var shellCommandPattern = regexp.MustCompile(`(?:^|[:;,(] |\(|then |or |and |run |with )((?:systemctl|journalctl|dmesg|df|iostat|nft|timedatectl|sysctl|ethtool|` +
	`rm|mv|kill|pkill|reboot|shutdown|poweroff|umount|fsck|dd|mkfs|wipefs|ip (?:link|addr|address|route)|echo ')(?:[ ;,.)].+|$))`)

// firstUnreviewedCommand returns the first system command in text that is not in reviewedShellCommands, or ""
// if there is none.
func firstUnreviewedCommand(text string) string {
	for {
		m := shellCommandPattern.FindStringSubmatchIndex(text)
		if m == nil {
			return ""
		}
		cmd := text[m[2]:m[3]]
		known := false
		for k := range reviewedShellCommands {
			known = known || strings.HasPrefix(cmd, k)
		}
		if !known {
			return cmd
		}
		text = cmd[2:]
	}
}
