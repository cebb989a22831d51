package doctest

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/cli"
)

var (
	// taskCommand matches the command line of an Ansible task, and a command that a comment or a message suggests.
	taskCommand = regexp.MustCompile("(?m)(?:(?:command|cmd): |run: )(picket .*)$|`(picket [^`]*)`")
	// jinjaStatement matches the control structures around optional flags, and jinjaExpression an inserted value.
	jinjaStatement, jinjaExpression = regexp.MustCompile(`\{%.*?%\}`), regexp.MustCompile(`\{\{.*?\}\}`)
	unitName                        = regexp.MustCompile(`picket[\w-]*\.service`)
	// repeatedFlag matches a flag that the role builds from a list. commandOfFlag gives the command that receives it.
	repeatedFlag  = regexp.MustCompile(`'(--[a-z-]+) '`)
	commandOfFlag = map[string]string{"--ignore": "picket wait healthy", "--allow-down": "picket node drain"}
	roleVariable  = regexp.MustCompile(`\bpicket_[a-z_]+`)
)

// readAutomationFiles returns the contents of the Ansible role and the cloud-init example by path.
func readAutomationFiles(t *testing.T) map[string]string {
	files := map[string]string{}
	for _, dir := range []string{"ansible", "cloud-init"} {
		err := fs.WalkDir(os.DirFS("../.."), dir, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(filepath.Join("../..", name))
			files[name] = string(b)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// TestAutomationCommands checks that the commands, flags and systemd units that the Ansible role and the cloud-init
// example use exist.
func TestAutomationCommands(t *testing.T) {
	commands, checked := newCommandChecker(cli.Commands()), 0
	for name, text := range readAutomationFiles(t) {
		for _, m := range taskCommand.FindAllStringSubmatch(text, -1) {
			checked++
			line := jinjaExpression.ReplaceAllString(jinjaStatement.ReplaceAllString(m[1]+m[2], " "), "VALUE")
			if err := commands.check(strings.Join(strings.Fields(line), " ")); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, unit := range unitName.FindAllString(text, -1) {
			if _, err := os.Stat(filepath.Join("../..", unit)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		for _, flag := range repeatedFlag.FindAllStringSubmatch(text, -1) {
			if err := commands.check(commandOfFlag[flag[1]] + " " + flag[1]); err != nil || commandOfFlag[flag[1]] == "" {
				t.Errorf("%s: flag %s: %v", name, flag[1], err)
			}
		}
		if path.Base(path.Dir(name)) == "tasks" && regexp.MustCompile(`(command|cmd): [>|"']`).MatchString(text) {
			t.Errorf("%s has a quoted or folded command line, which this test cannot check", name)
		}
	}
	if checked < 15 {
		t.Errorf("found only %d commands", checked)
	}
}

// TestRoleVariables checks that the role's README describes exactly the variables that the role uses.
func TestRoleVariables(t *testing.T) {
	files, used := readAutomationFiles(t), map[string]bool{}
	readme := files["ansible/README.md"]
	for name, text := range files {
		if !strings.HasPrefix(name, "ansible/roles/") || strings.Contains(name, "/meta/") || strings.Contains(name, "/defaults/") {
			continue
		}
		for _, variable := range roleVariable.FindAllString(text, -1) {
			if !used[variable] && !strings.Contains(readme, "\n| `"+variable+"` |") {
				t.Errorf("%s uses %s, which the README does not describe", name, variable)
			}
			used[variable] = true
		}
	}
	for _, name := range []string{"ansible/README.md", "ansible/roles/picket/defaults/main.yml", "ansible/roles/picket/meta/argument_specs.yml"} {
		for _, variable := range roleVariable.FindAllString(files[name], -1) {
			if !used[variable] {
				t.Errorf("%s names %s, which the role does not use", name, variable)
			}
		}
	}
}
