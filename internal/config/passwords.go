package config

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// PasswordFile describes a file that must be created to hold a password that [ExternalizePasswords] removed from a
// cluster configuration.
type PasswordFile struct {
	Path string // DIR/NODE.DEVICE.bmc for ipmitool, otherwise DIR/NODE.DEVICE.KEY
	Node ids.Node
	// Device is the ID of the fence device.
	Device   string
	Password string
	// Was is the option or key that held the inline password, such as "-P". Is is the text that replaces it and
	// refers to the file, such as "-f PATH".
	Was, Is string
}

// String returns only the path, so that %v and %s do not print the password.
func (p PasswordFile) String() string { return p.Path }

// GoString returns only the path, so that %#v does not print the password.
func (p PasswordFile) GoString() string { return p.Path }

// ExternalizePasswords replaces every inline password in c with a reference to a separate file in dir, which must be an
// absolute path. "-P" becomes "-f PATH", and a key such as "password" becomes "password_file". It returns the
// rewritten configuration and the files that the caller must create; it writes nothing itself.
//
// It parses the rewritten text and verifies that it differs from c only in where the passwords are
// stored. If it cannot rewrite the text safely, the error explains what to change by hand.
func ExternalizePasswords(name string, c Cluster, dir string) (Cluster, []PasswordFile, error) {
	if len(c.Secrets) == 0 {
		return c, nil, nil
	}
	if !filepath.IsAbs(dir) || strings.ContainsAny(dir, " \t'\"\\#,{}[]:") {
		return Cluster{}, nil, fmt.Errorf("the directory for password files, %q, must be an absolute path without spaces, quotes or characters that are special in YAML",
			dir)
	}
	lines := strings.Split(c.Config.Source, "\n")
	want := c.Config
	want.Nodes = nil
	for _, n := range c.Config.Nodes {
		n.Fence = append(n.Fence[:0:0], n.Fence...)
		want.Nodes = append(want.Nodes, n)
	}
	var files []PasswordFile
	// Work backward, so that replacing a password does not move an earlier one on the same line.
	for _, s := range slices.Backward(sortedSecrets(c.Secrets)) {
		f := passwordFileFor(s, dir)
		files = append(files, f)
		if err := replaceInlinePassword(lines, s, f); err != nil {
			return Cluster{}, nil, fmt.Errorf("%s:%d:%d: the inline password of %s cannot be moved to a file: %w; write it to %s yourself (mode 0600) and use %s instead of %s",
				name, s.Line, s.Column, s.Node, err, f.Path, f.Is, f.Was)
		}
		dev := want.Node(s.Node).Device(s.Device)
		if s.inline.File != nil {
			s.inline.File(dev, f.Path)
			continue
		}
		opts := *dev.IPMI
		opts.PasswordFile, dev.IPMI = f.Path, &opts
	}
	slices.Reverse(files)
	want.Source = strings.Join(lines, "\n")
	got, err := ParseClusterUpdate(name, []byte(want.Source), want.Source)
	if err != nil || len(got.Secrets) > 0 || !reflect.DeepEqual(got.Config, want) {
		return Cluster{}, nil, fmt.Errorf("%s: the inline passwords cannot be moved to files safely; write each to a file (mode 0600) and use %s instead of %s",
			name, files[0].Is, files[0].Was)
	}
	return got, files, nil
}

func sortedSecrets(list []Secret) []Secret {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b Secret) int {
		return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return list
}

func passwordFileFor(s Secret, dir string) PasswordFile {
	f := PasswordFile{
		Path:     filepath.Join(dir, fmt.Sprintf("%s.%s.", s.Node, s.Device)),
		Node:     s.Node,
		Device:   s.Device,
		Password: s.Password,
	}
	if k := s.inline.Key; k != "" {
		f.Path += k
		f.Was, f.Is = k+":", k+"_file: "+f.Path
	} else {
		f.Path += "bmc"
		f.Was, f.Is = "-P", "-f "+f.Path
	}
	return f
}

var (
	errUnsupportedQuoting = errors.New("it is quoted or folded in an unsupported way")
	// inlinePasswordPattern matches ipmitool's -P option and its value, which may be separated by a space,
	// attached or quoted.
	inlinePasswordPattern = lazyregexp.New(`(^|\s)-P\s*("[^"]*"|'[^']*'|\S+)`)
	// quotedScalarPattern matches a quoted YAML scalar at the start of a string.
	quotedScalarPattern = lazyregexp.New(`^("(?:[^"\\]|\\.)*"|'(?:[^']|'')*')`)
)

// replaceInlinePassword edits lines in place to replace the password s with a reference to f. The caller must
// parse the result to verify that the right text was replaced.
func replaceInlinePassword(lines []string, s Secret, f PasswordFile) error {
	text := s.inline.Text
	if text == "" || s.Line < 1 || s.Line > len(lines) {
		return errUnsupportedQuoting
	}
	line := lines[s.Line-1]
	if s.inline.Key != "" {
		return replacePasswordKey(lines, s, f)
	}
	if strings.Count(line, text) != 1 {
		return errUnsupportedQuoting
	}
	hits := inlinePasswordPattern.FindAllStringSubmatchIndex(text, -1)
	if len(hits) != 1 {
		return errUnsupportedQuoting
	}
	h := hits[0]
	lines[s.Line-1] = strings.Replace(line, text, text[:h[0]]+text[h[2]:h[3]]+f.Is+text[h[1]:], 1)
	return nil
}

// replacePasswordKey edits lines in place to replace "KEY: VALUE" with "KEY_file: PATH".
func replacePasswordKey(lines []string, s Secret, f PasswordFile) error {
	line := []rune(lines[s.Line-1])
	if s.Column < 1 || s.Column > len(line) {
		return errUnsupportedQuoting
	}
	before, rest := string(line[:s.Column-1]), string(line[s.Column-1:])
	key := regexp.MustCompile(`["']?` + regexp.QuoteMeta(s.inline.Key) + `["']?\s*:\s*$`).FindStringIndex(before)
	if key == nil {
		return errUnsupportedQuoting
	}
	value := quotedScalarPattern.FindString(rest)
	if value == "" && strings.HasPrefix(rest, s.inline.Text) {
		value = s.inline.Text
	}
	if value == "" {
		return errUnsupportedQuoting
	}
	lines[s.Line-1] = before[:key[0]] + f.Is + rest[len(value):]
	return nil
}
