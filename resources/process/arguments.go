package process

import (
	"fmt"
	"slices"

	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/internal/secretfile"
)

// optionValuePattern captures the value in an argument such as --password=VALUE or -pVALUE.
var optionValuePattern = lazyregexp.New(`^(?:-*[\w.-]+=|-[A-Za-z])(.{4,})$`)

// ReadArguments replaces the paths at the indexes fileArgs of args with the contents of those files. It also returns
// the secrets to hide in the program's output.
func ReadArguments(args []string, fileArgs []int) (values, secrets []string, err error) {
	return readArguments(args, fileArgs, secretfile.ReadValue)
}

func readArguments(args []string, fileArgs []int, read func(path string) (string, error)) (values, secrets []string, err error) {
	values = slices.Clone(args)
	for _, i := range fileArgs {
		if values[i], err = read(args[i]); err != nil {
			return nil, nil, fmt.Errorf("argument %d: %w", i+1, err)
		}
		// A program is more likely to print the secret alone than the whole argument.
		secrets = append(secrets, values[i])
		if m := optionValuePattern.FindStringSubmatch(values[i]); m != nil {
			secrets = append(secrets, m[1])
		}
	}
	found, _ := redact.InArguments(values...)
	for _, s := range found {
		if slices.Contains(fileArgs, s.Index) {
			secrets = append(secrets, s.Text)
		}
	}
	return values, secrets, nil
}

// withFileArgs returns j with the contents of its argument files. Any action other than a start makes do with what a
// file last contained, because a deleted file must not turn into a failed stop.
func (sv *Supervisor) withFileArgs(j Job) (Job, error) {
	if len(j.FileArgs) == 0 {
		return j, nil
	}
	args, secrets, err := readArguments(j.Args, j.FileArgs, func(path string) (string, error) {
		value, err := secretfile.ReadValue(path)
		if err == nil {
			sv.lastArguments.Store(path, value)
		} else if last, ok := sv.lastArguments.Load(path); ok && j.Action != "start" {
			return last.(string), nil
		}
		return value, err
	})
	if err != nil {
		return j, NotRunError{fmt.Errorf("%s: %w", j.Path, err)}
	}
	j.Args, j.FileArgs, j.Hide = args, nil, slices.Concat(j.Hide, secrets)
	return j, nil
}

// MaskArguments masks the apparent secrets among args in text. Like [redact.MaskParams], it is only for output that is
// shown to people.
func MaskArguments(text string, args []string) string {
	found, _ := redact.InArguments(args...)
	if len(found) == 0 {
		return text
	}
	var known redact.Set
	for _, s := range found {
		known.Add("", s.Text)
	}
	return redact.Replace(text, known.Find(text), "***")
}
