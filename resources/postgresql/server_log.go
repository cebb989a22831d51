package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources/kind"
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
	cause := parseExitCause(readLogTail(path))
	if cause != "" {
		cause = ": " + process.SanitizeLine(cause)
	}
	return fmt.Errorf("the server is not running%s (see %s)", cause, path)
}

var (
	// severeLine matches a message of the level FATAL (second group) or PANIC, in each language that the server has.
	severeLine = lazyregexp.New(`^(.*?)(?:(FATAL[ET]?|ВАЖНО|ФАТАЛЬНО|ფატალური|치명적오류|致命错误)|PANI(?:CO?|K)|ПАН[ИІ]КА|პანიკა|손상|比致命错误还过分的错误): +(.*)`)
	// startLine matches the version that a starting server logs, which is not translated.
	startLine    = lazyregexp.New(`starting PostgreSQL|PostgreSQL [0-9].*, compiled by |LOG:  database system is ready`)
	shutdownLine = lazyregexp.New(`LOG:  (received \w+ shutdown request)`)
	loggedPID    = lazyregexp.New(`\[([0-9]+)\]`)
	exitedPID    = lazyregexp.New(`\(PID ([0-9]+)\)`)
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

// logTailSize is the number of bytes that are read from the end of a log file.
const logTailSize = 8192

// readLogTail returns the end of a log file, or "" if it cannot be read.
func readLogTail(path string) string {
	f, err := openServerFile(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	_, _ = f.Seek(-logTailSize, io.SeekEnd) // If the file is shorter, the seek fails and the whole file is read.
	tail, _ := io.ReadAll(io.LimitReader(f, maxFileSize))
	return string(tail)
}

// readServerLog implements kind.Kind.ReadLog.
func readServerLog(_ context.Context, c state.ResourceConfig, on kind.Node, since time.Time) string {
	p, err := newInstanceConfig(c, on)
	if err != nil {
		return ""
	}
	s := diskState{instanceConfig: p}
	s.readSettings()
	path := s.logFile()
	info, err := os.Stat(path)
	if err != nil || info.ModTime().Before(since) {
		return ""
	}
	tail := readLogTail(path)
	if len(tail) >= logTailSize {
		_, tail, _ = strings.Cut(tail, "\n") // The first line may be the end of a statement.
	}
	return statementLine.ReplaceAllString(tail, "")
}

// statementLine matches the lines that quote SQL or rows, which can contain passwords and the data of users. The server
// indents the continuation of a message with a tab.
var statementLine = lazyregexp.New(`(?im)^(\t|.*\b(statement|query|parameters|was running|(execute|parse|bind) \S+): |` +
	`.*(DETAIL:  (Key|Failing row)|CONTEXT:  (SQL|COPY)) |.*\bpassword\s+E?').*\n?`)
