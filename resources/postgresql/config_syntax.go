package postgresql

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// settings maps the names of PostgreSQL configuration parameters, in lower case, to their values.
type settings map[string]string

var (
	settingLine  = lazyregexp.New(`^\s*([\w.]+)\s*=?\s*(?:'((?:[^'\\]|\\.|'')*)'|([^\s#]+))`)
	quoteValue   = strings.NewReplacer(`\`, `\\`, "'", "''", "\n", `\n`)
	unquoteValue = strings.NewReplacer(`\\`, `\`, "''", "'", `\'`, "'", `\n`, "\n")
)

// parseSettingLine returns the parameter that a line of a configuration file sets. name is "" if it sets none.
func parseSettingLine(line string) (name, value string) {
	if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
		return "", ""
	}
	m := settingLine.FindStringSubmatch(line)
	if m == nil {
		return "", ""
	}
	return strings.ToLower(m[1]), unquoteValue.Replace(m[2]) + m[3]
}

// addFromText adds the settings from the text of a configuration file to s, and returns s.
func (s settings) addFromText(text string) settings {
	for line := range strings.Lines(text) {
		if name, value := parseSettingLine(line); name != "" {
			s[name] = value
		}
	}
	return s
}

func (s settings) names() []string { return slices.Sorted(maps.Keys(s)) }

// format returns the settings as lines of a configuration file.
func (s settings) format() string {
	var b strings.Builder
	for _, name := range s.names() {
		fmt.Fprintf(&b, "%s = '%s'\n", name, quoteValue.Replace(s[name]))
	}
	return b.String()
}

// contradicts reports whether s sets the parameter name to something other than value.
func (s settings) contradicts(name, value string) bool {
	own, ok := s[name]
	return ok && canonicalValue(own) != canonicalValue(value)
}

// canonicalValue maps the common spellings of a Boolean to "on" and "off", and returns any other value unchanged.
func canonicalValue(value string) string {
	switch strings.ToLower(value) {
	case "on", "true", "yes":
		return "on"
	case "off", "false", "no":
		return "off"
	}
	return value
}

// splitList returns the elements of a parameter that is a list of names.
func splitList(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(", \t\"", r) })
}

// assignment is a line of a configuration file that sets a parameter.
type assignment struct {
	name, value, file string
	line              int
}

// configFiles is the content of a configuration file and of everything that it includes.
type configFiles struct {
	// assignments lists the user's settings in the order in which the server reads them. It omits picket's own files.
	assignments []assignment
	// paths lists the user's files.
	paths []string
	// positions maps each file and directory that is included to the number of assignments that precede its last
	// inclusion.
	positions map[string]int
}

// maxIncludeDepth is the limit that the server applies. maxConfigFiles bounds the work for files that include each other.
const maxIncludeDepth, maxConfigFiles = 10, 1000

// readConfigFiles reads a configuration file and follows its include directives. It skips what it cannot read, because a
// mistake in a file must not keep picket from managing a running server, which reports the mistake itself.
func readConfigFiles(path string) configFiles {
	var c configFiles
	c.read(path, 0)
	return c
}

func (c *configFiles) read(path string, depth int) {
	if c.positions == nil {
		c.positions = map[string]int{}
	}
	c.positions[path] = len(c.assignments)
	if depth > maxIncludeDepth || len(c.paths) >= maxConfigFiles ||
		strings.HasSuffix(path, "/"+confFile) || strings.HasSuffix(path, "/"+unfinishedFile) {
		return
	}
	text, err := readServerFile(path)
	if err != nil {
		return
	}
	c.paths = append(c.paths, path)
	number := 0
	for line := range strings.Lines(text) {
		number++
		switch name, value := parseSettingLine(line); name {
		case "":
		case "include", "include_if_exists":
			c.read(resolvePath(filepath.Dir(path), value), depth+1)
		case "include_dir":
			dir := resolvePath(filepath.Dir(path), value)
			c.positions[dir] = len(c.assignments)
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".conf") && e.Name()[0] != '.' {
					c.read(filepath.Join(dir, e.Name()), depth+1)
				}
			}
		default:
			c.assignments = append(c.assignments, assignment{name, value, path, number})
		}
	}
}

// resolvePath interprets path relative to dir, unless it is absolute.
func resolvePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// values returns the last value of each parameter.
func (c configFiles) values() settings {
	s := settings{}
	for _, a := range c.assignments {
		s[a.name] = a.value
	}
	return s
}

// last returns the assignment that determines a parameter, or the zero assignment if there is none.
func (c configFiles) last(name string) assignment {
	for _, a := range slices.Backward(c.assignments) {
		if a.name == name {
			return a
		}
	}
	return assignment{}
}
