package postgresql

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/resources/process"
)

// logFile returns the file to which the server has last written. That is stderrLog until a logging collector has started.
func (s *diskState) logFile() string {
	current, _ := readFileIn(s.dataDir, "current_logfiles")
	for line := range strings.Lines(current) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "stderr "); ok {
			path := resolvePath(s.dataDir, name)
			collected, err := os.Stat(path)
			if early, e := os.Stat(s.stderrLog()); err == nil && (e != nil || !early.ModTime().After(collected.ModTime())) {
				return path
			}
		}
	}
	return s.stderrLog()
}

// notRunningError returns an error that says that the server is not running, with the cause from its log file if
// there is one.
func (s *diskState) notRunningError() error {
	path := s.logFile()
	var tail []byte
	if f, err := openServerFile(path); err == nil {
		defer f.Close()
		_, _ = f.Seek(-8192, io.SeekEnd) // If the file is shorter, the seek fails and the whole file is read.
		tail, _ = io.ReadAll(io.LimitReader(f, maxFileSize))
	}
	cause := parseExitCause(string(tail))
	if cause != "" {
		cause = ": " + process.SanitizeLine(cause)
	}
	return fmt.Errorf("the server is not running%s (see %s)", cause, path)
}

var (
	// severeLine matches a message of the level FATAL (second group) or PANIC, in each language that the server has.
	severeLine = regexp.MustCompile(`^(.*?)(?:(FATAL[ET]?|ВАЖНО|ФАТАЛЬНО|ფატალური|치명적오류|致命错误)|PANI(?:CO?|K)|ПАН[ИІ]КА|პანიკა|손상|比致命错误还过分的错误): +(.*)`)
	// startLine matches the version that a starting server logs, which is not translated.
	startLine    = regexp.MustCompile(`starting PostgreSQL|PostgreSQL [0-9].*, compiled by |LOG:  database system is ready`)
	shutdownLine = regexp.MustCompile(`LOG:  (received \w+ shutdown request)`)
	loggedPID    = regexp.MustCompile(`\[([0-9]+)\]`)
	exitedPID    = regexp.MustCompile(`\(PID ([0-9]+)\)`)
)

// parseExitCause returns the cause of the server's exit from the end of its log, or "" if it finds none. In any language,
// the best evidence is the last message of a process whose exit the postmaster reports. A message about a terminated session
// counts only if there is no other cause, and a message about a refused session never counts. Debian's log_line_prefix
// includes user@database in the lines of sessions.
func parseExitCause(log string) (cause string) {
	lastMessages := map[string]string{}
	for line := range strings.Lines(log) {
		if m := severeLine.FindStringSubmatch(line); m != nil {
			prefix, fatal, text := m[1], m[2] != "", strings.TrimSpace(m[3])
			if pid := loggedPID.FindStringSubmatch(prefix); pid != nil {
				lastMessages[pid[1]] = text
			}
			ended := strings.Contains(text, "terminating ")
			refused := strings.Contains(text, "the database system is") || fatal && !ended && strings.Contains(prefix, "@")
			if !refused && (cause == "" || !ended) {
				cause = text
			}
		} else if m := exitedPID.FindStringSubmatch(line); m != nil {
			cause = cmp.Or(lastMessages[m[1]], cause)
		} else if m := shutdownLine.FindStringSubmatch(line); m != nil {
			cause = "it " + m[1]
		} else if startLine.MatchString(line) {
			cause = ""
		}
	}
	return cause
}
