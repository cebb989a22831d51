package kit

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
)

// DefaultCredentialsFile is the credentials file for an address that does not name one.
const DefaultCredentialsFile = "/etc/picket/witness.credentials"

// Credentials holds the KEY=value lines of a credentials file, indexed by lower-case key.
type Credentials map[string]string

// Get returns the first non-empty value of the given keys.
func (c Credentials) Get(keys ...string) (value string) {
	for _, key := range keys {
		value = cmp.Or(value, c[key])
	}
	return value
}

// ReadCredentials reads a credentials file. It must be a regular file that is owned by root or the current user
// and is inaccessible to others. expectedLines describes the required contents for error messages. Errors never
// include the file's contents.
func ReadCredentials(path, expectedLines string) (Credentials, error) {
	// With O_NONBLOCK, a named pipe that has no writer does not block the open.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: create the file on each node with mode 600 and the lines %s", err, expectedLines)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	switch owner := int(st.Sys().(*syscall.Stat_t).Uid); {
	case !st.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file: replace it with a file that contains the lines %s", path, expectedLines)
	case owner != 0 && owner != os.Geteuid():
		return nil, fmt.Errorf("%s is owned by user %d: run 'chown root %[1]s'", path, owner)
	case st.Mode().Perm()&0o077 != 0:
		return nil, fmt.Errorf("%s has mode %04o, so other users can access it: run 'chmod 600 %[1]s'", path, st.Mode().Perm())
	}
	raw, err := io.ReadAll(io.LimitReader(f, 64<<10))
	if err != nil {
		return nil, err
	}
	c, err := parseCredentials(string(raw))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// parseCredentials parses the contents of a credentials file. If there are several sections, it returns the
// section [default].
func parseCredentials(text string) (Credentials, error) {
	if strings.Contains(text, "\x00") {
		return nil, errors.New("the file is UTF-16 or binary: save it as UTF-8")
	}
	sections, section := map[string]Credentials{}, "default"
	for i, line := range strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n") {
		line = strings.TrimPrefix(strings.TrimSpace(line), "export ")
		switch key, value, ok := strings.Cut(line, "="); {
		case line == "", line[0] == '#', line[0] == ';':
		case line[0] == '[':
			section = strings.Trim(line, "[] ")
		case !ok, !IsPrintable(TrimPasted(value)):
			return nil, fmt.Errorf("line %d cannot be parsed: write KEY=value", i+1)
		default:
			if sections[section] == nil {
				sections[section] = Credentials{}
			}
			sections[section][strings.ToLower(strings.TrimSpace(key))] = TrimPasted(value)
		}
	}
	if len(sections) > 1 && sections["default"] == nil {
		return nil, errors.New("the file has several profiles: name the one that picket should use [default]")
	}
	for name, c := range sections {
		if name == "default" || len(sections) == 1 {
			return c, nil
		}
	}
	return nil, nil
}
