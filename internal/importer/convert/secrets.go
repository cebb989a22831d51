package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/redact"
)

// ContainsSecret reports whether a value appears to contain a password, as CIFS options, URLs and command lines may. It
// errs toward true, and includes everything that a cluster configuration would be refused for.
func ContainsSecret(v string) bool {
	found, _ := redact.InArguments(v)
	return len(found) > 0 || strings.Contains(strings.ToLower(v), "password ")
}

// MaskArguments returns args with each argument that contains a secret replaced by asterisks.
func MaskArguments(args []string) []string {
	args = slices.Clone(args)
	found, _ := redact.InArguments(args...)
	for _, s := range found {
		args[s.Index] = "***"
	}
	return args
}

// FileReference returns the YAML that makes picket read a value from the file at path.
func FileReference(path string) string { return "{file: " + path + "}" }

// MoveToFile returns the path of the file that is to hold a secret value of owner, and asks the administrator to
// create it. what describes the value, so that they can find it in the old configuration.
func (l *Log) MoveToFile(file string, line int, owner, what, value string) string {
	if l.secretFiles == nil {
		l.secretFiles, l.secretFileNames = map[[2]string]string{}, map[string]bool{}
	}
	key := [2]string{owner, value}
	if l.secretFiles[key] == "" {
		l.secretFiles[key] = "/etc/picket/" + ReserveUniqueName(cmp.Or(SanitizeName(owner), "argument"), l.secretFileNames) + ".secret"
	}
	l.NoteTodo(file, line, "write it to "+l.secretFiles[key]+" (mode 0600) on every node",
		"%s contains a secret, so picket reads it from a file", what)
	return l.secretFiles[key]
}

// ConvertArguments returns the key for a list of owner's arguments, in which those with a secret are read from files. It
// also returns the list with the paths of those files in their place. noun names an element in findings.
func (l *Log) ConvertArguments(file string, line int, key, owner, noun string, args []string) (Pair, []string) {
	masked, stored, quoted := MaskArguments(args), slices.Clone(args), make([]string, len(args))
	for i, a := range args {
		if quoted[i] = YAMLScalar(a); masked[i] != a {
			stored[i] = l.MoveToFile(file, line, owner, fmt.Sprintf("%s %d of %s", noun, i+1, Printable(owner)), a)
			quoted[i] = FileReference(stored[i])
		}
	}
	return Pair{Key: key, Value: "[" + strings.Join(quoted, ", ") + "]", YAML: true}, stored
}
