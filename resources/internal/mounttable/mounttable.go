// Package mounttable parses /proc/PID/mountinfo (proc_pid_mountinfo(5)). Unlike github.com/moby/sys/mountinfo, it accepts
// lines beyond 64 KiB, so that an overlay with many layers cannot make a stop fail.
package mounttable

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

// Entry is one mount.
type Entry struct {
	ID, Parent            int
	Major, Minor          uint32 // of the superblock
	Root, Point           string
	Type, Source          string
	Options, SuperOptions []string // of the mount, and of the superblock
}

// Read returns the mounts of the calling process. root precedes the path of /proc, and is normally "".
func Read(root string) ([]Entry, error) {
	text, err := os.ReadFile(root + "/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("cannot read the mount table: %w", err)
	}
	return Parse(string(text))
}

// Parse parses a mount table. A malformed line is an error and is not skipped, because it might be the line that matters.
func Parse(text string) ([]Entry, error) {
	var out []Entry
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		before, after, _ := strings.Cut(line, " - ")
		f, g := strings.Split(before, " "), strings.Split(after, " ")
		var e Entry
		_, err := fmt.Sscanf(before, "%d %d %d:%d ", &e.ID, &e.Parent, &e.Major, &e.Minor)
		if err != nil || len(f) < 6 || len(g) < 3 {
			return nil, fmt.Errorf("cannot parse a line of the mount table: %.200q", line)
		}
		e.Root, e.Point, e.Options = Unescape(f[3]), Unescape(f[4]), strings.Split(f[5], ",")
		e.Type, e.Source, e.SuperOptions = g[0], Unescape(g[1]), strings.Split(g[2], ",")
		out = append(out, e)
	}
	return out, nil
}

// Unescape decodes the octal escapes that mountinfo uses for white space, backslashes and '#'.
func Unescape(s string) string {
	if !strings.ContainsRune(s, '\\') {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
