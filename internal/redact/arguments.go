package redact

import "strings"

// ArgumentSecret is an apparent secret in a command line.
type ArgumentSecret struct {
	Index int // of the argument that contains it
	Text  string
}

// InArguments returns the apparent secrets in a list of arguments, and the files that the arguments name as containing
// secrets. An option and its value may be separate arguments.
func InArguments(args ...string) (secrets []ArgumentSecret, files []string) {
	line := strings.Join(args, " ")
	found, files := FindByPattern(line)
	for _, m := range found {
		text := line[m.From:m.To]
		// For programs other than ipmitool, -P is a port.
		if m.What == IPMIOption && !strings.Contains(line, "ipmi") || nonSecretValuePattern.MatchString(text) {
			continue
		}
		i := 0
		for end := len(args[0]); end <= m.From && i < len(args)-1; end += 1 + len(args[i]) {
			i++
		}
		secrets = append(secrets, ArgumentSecret{i, text})
	}
	return secrets, files
}
