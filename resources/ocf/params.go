package ocf

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/process"
)

const (
	maxParams     = 128
	maxValueBytes = 4096 // size limit of a parameter's value
)

// CheckName returns an error if s is not a valid name for a provider, an agent or an instance. A valid name has
// 1 to 63 bytes from a-z, A-Z, 0-9, '.', '_', '+', '@' and '-', and starts with a letter or a digit.
func CheckName(s string) error {
	ok := s != "" && len(s) <= 63
	for i, c := range []byte(s) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		ok = ok && (letter || i > 0 && strings.IndexByte("._+@-", c) >= 0)
	}
	if !ok {
		return fmt.Errorf("'%s' is not a valid agent name: it must have 1 to 63 characters from a-z, A-Z, 0-9, '.', '_', '+', '@' and '-', "+
			"starting with a letter or digit", process.SanitizeLine(s))
	}
	return nil
}

// CheckParams returns an error if there are too many parameters or if one of them fails [CheckParam]. The
// checks do not depend on the agent.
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

// CheckParam returns an error if the name, value or file of p is invalid. The name is restricted because it
// becomes part of the name of an environment variable.
func CheckParam(p state.Param) error {
	ok := p.Name != "" && len(p.Name) <= 63
	for i, c := range []byte(p.Name) {
		ok = ok && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || i > 0 && c >= '0' && c <= '9')
	}
	switch {
	case !ok:
		return fmt.Errorf("'%s' is not a valid parameter name: it must have 1 to 63 characters from a-z, A-Z, 0-9 and '_', not starting with a digit",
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

// ID returns the resource ID "ocf:PROVIDER:AGENT", followed by ":NAME" if name is not empty.
func ID(provider, agent, name string) ids.Resource {
	id := "ocf:" + provider + ":" + agent
	if name != "" {
		id += ":" + name
	}
	return ids.Resource(id)
}

// Instance returns the name by which the agent knows a resource, which is the last component of the resource
// ID.
func Instance(id ids.Resource) string { return string(id[strings.LastIndexByte(string(id), ':')+1:]) }
