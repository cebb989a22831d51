package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/resources/internal/neterr"
	"github.com/picket-ha/picket/resources/process"
)

// exchange holds the settings that the checks of a network service share: what to send, and what the reply must contain.
type exchange struct {
	Send   string `json:"send,omitempty"`
	Expect string `json:"expect,omitempty"`
	Regex  string `json:"expect_regex,omitempty"`
}

// matcher decides whether a reply is the expected one. The zero value accepts any reply.
type matcher struct {
	text  string
	regex *regexp.Regexp
}

func (x *exchange) newMatcher() (m matcher, err error) {
	if m.text = x.Expect; x.Regex != "" {
		m.regex, err = regexp.Compile(x.Regex)
	}
	return m, err
}

// mismatch returns what is wrong with a reply, as the predicate of a sentence, or "" if it is as expected. It never
// quotes the reply, which may contain anything, including the credentials of the request. Errors reach the Raft log and
// alerts, whereas only operators can read what process.RecordReply keeps.
func (m matcher) mismatch(reply []byte) string {
	switch {
	case !bytes.Contains(reply, []byte(m.text)):
		return fmt.Sprintf("does not contain %q", clusterfile.Clip(strings.TrimSpace(m.text)))
	case m.regex != nil && !m.regex.Match(reply):
		return fmt.Sprintf("does not match '%s'", clusterfile.Clip(m.regex.String()))
	}
	return ""
}

// describeNetworkError returns the error of a probe of address that failed with err. ctx is the context of the probe.
func describeNetworkError(ctx context.Context, address string, timeout time.Duration, err error, secrets ...string) error {
	if hasEnded(ctx) {
		return timeoutError{fmt.Errorf("%s did not respond within %v", address, timeout)}
	}
	described := fmt.Errorf("cannot query %s: %s", address, sanitize(neterr.StripVaryingDetails(err).Error(), secrets...))
	if call, ok := errors.AsType[*os.SyscallError](err); ok && call.Syscall == "socket" { // For example, the daemon is out of file descriptors.
		return unavailableError{described}
	}
	return described
}

// sanitize makes text from a server or a command fit for a message. It removes control characters, the given
// secrets and anything that looks like a secret, and limits the length.
func sanitize(text string, secrets ...string) string {
	var known redact.Set
	for _, s := range secrets {
		known.Add("", s)
	}
	found, _ := redact.FindByPattern(text)
	return process.SanitizeLine(redact.Replace(text, append(found, known.Find(text)...), "***"))
}
