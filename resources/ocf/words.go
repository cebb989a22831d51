package ocf

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

const (
	// exitReasonPrefix begins the line in which an agent says why it failed.
	exitReasonPrefix = "ocf-exit-reason:"
	maxParams        = 128
	maxValueBytes    = 4096     // bytes of a parameter's value
	maxSecretBytes   = 64 << 10 // bytes of a secret's file
)

// The exit codes of OCF Resource Agent API 1.1, and 190 and 191 of Pacemaker.
const (
	codeSuccess          = 0
	codeError            = 1
	codeUnimplemented    = 3
	codeNotRunning       = 7
	codeRunningPromoted  = 8
	codeFailedPromoted   = 9
	codeDegraded         = 190
	codeDegradedPromoted = 191
)

// isRunningCode reports whether an exit code of a monitor means that the resource runs.
func isRunningCode(code int) bool {
	return slices.Contains([]int{codeSuccess, codeRunningPromoted, codeDegraded, codeDegradedPromoted}, code)
}

// isPromotedCode reports whether it means that the resource runs as the primary.
func isPromotedCode(code int) bool {
	return code == codeRunningPromoted || code == codeDegradedPromoted
}

// isUnableCode reports whether an exit code means that an agent cannot do anything on this node, or with these parameters: 2
// to 6 of the standard, and the shell's own for a program that cannot be run.
func isUnableCode(code int) bool { return code >= 2 && code <= 6 || code == 126 || code == 127 }

// describeExitCode says what an exit code means.
func describeExitCode(code int) string {
	switch code {
	case codeSuccess, codeRunningPromoted, codeDegraded, codeDegradedPromoted:
		return "running"
	case codeError:
		return "generic error"
	case 2:
		return "the parameters are invalid on this node"
	case codeUnimplemented:
		return "the action is not implemented"
	case 4:
		return "insufficient permissions"
	case 5:
		return "required software is not installed on this node"
	case 6:
		return "the agent rejects its configuration"
	case codeNotRunning:
		return "not running"
	case codeFailedPromoted:
		return "failed while promoted"
	case 126, 127:
		return "a program could not be run"
	}
	if code > 128 && code < 128+65 {
		return "terminated by " + unix.SignalName(unix.Signal(code-128))
	}
	return "agent-specific error"
}

// CheckName returns an error that says what is wrong with the name of a provider, an agent or an instance, or nil: 1 to
// 63 bytes of a-z, A-Z, 0-9, '.', '_', '+', '@' and '-', the first a letter or a digit.
func CheckName(s string) error {
	ok := s != "" && len(s) <= 63
	for i, c := range []byte(s) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		ok = ok && (letter || i > 0 && strings.IndexByte("._+@-", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("'%s' is not a valid agent name: use 1 to 63 characters from a-z, A-Z, 0-9, '.', '_', '+', '@' and '-', "+
			"starting with a letter or digit", process.SanitizeLine(s))
	}
	return nil
}

// CheckParams returns an error that says what is wrong with the parameters of any agent, or nil.
func CheckParams(params []state.Param) error {
	if len(params) > maxParams {
		return fmt.Errorf("the agent has too many parameters (%d): use at most %d", len(params), maxParams)
	}
	for _, p := range params {
		if err := CheckParam(p); err != nil {
			return err
		}
	}
	return nil
}

// CheckParam returns an error that says what is wrong with one parameter, or nil. Its name becomes part of a
// variable's.
func CheckParam(p state.Param) error {
	ok := p.Name != "" && len(p.Name) <= 63
	for i, c := range []byte(p.Name) {
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || i > 0 && c >= '0' && c <= '9')
	}
	switch {
	case !ok:
		return fmt.Errorf("'%s' is not a valid parameter name: use 1 to 63 characters from a-z, A-Z, 0-9 and '_', not starting with a digit",
			process.SanitizeLine(p.Name))
	case strings.HasPrefix(p.Name, "CRM_") || p.Name == "crm_feature_set":
		return fmt.Errorf("the parameter '%s' is set by picket and cannot be configured", p.Name)
	case len(p.Value) > maxValueBytes || strings.ContainsRune(p.Value, 0):
		return fmt.Errorf("the value of the parameter '%s' is longer than %d bytes or contains a NUL byte", p.Name, maxValueBytes)
	case p.File != "" && p.Value != "":
		return fmt.Errorf("the parameter '%s' has both a value and a file", p.Name)
	case p.File != "" && (!filepath.IsAbs(p.File) || filepath.Clean(p.File) != p.File || strings.ContainsRune(p.File, 0)):
		return fmt.Errorf("the file of the parameter '%s' is not a clean absolute path: write a path such as /etc/picket/%s", p.Name, p.Name)
	}
	return nil
}

// ID is the resource's name: ocf:PROVIDER:AGENT, and :NAME where it has a name of its own.
func ID(provider, agent, name string) ids.Resource {
	id := "ocf:" + provider + ":" + agent
	if name != "" {
		id += ":" + name
	}
	return ids.Resource(id)
}

// Instance is the name by which an agent knows a resource: the last part of its id.
func Instance(id ids.Resource) string { return string(id[strings.LastIndexByte(string(id), ':')+1:]) }

// readSecret reads a secret from its file, without the newline at its end. The file must be root's (or the daemon's
// user's) and for nobody else to read.
func readSecret(path string) (string, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return "", fmt.Errorf("cannot read the secret: %w", err)
	}
	switch {
	case !st.Mode().IsRegular():
		return "", fmt.Errorf("%s is not a regular file", path)
	case st.Mode().Perm()&0o077 != 0:
		return "", fmt.Errorf("%s is accessible to other users: run 'chmod 0600 %s'", path, path)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxSecretBytes+1))
	switch {
	case err != nil:
		return "", fmt.Errorf("cannot read the secret: %w", err)
	case len(b) > maxSecretBytes:
		return "", fmt.Errorf("%s is longer than %d bytes", path, maxSecretBytes)
	}
	s := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	if s == "" || strings.ContainsRune(s, 0) {
		return "", errors.New(path + " is empty or contains a NUL byte")
	}
	return s, nil
}
