package ocf

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/process"
)

// maxMetadataBytes bounds the size of an agent's metadata. The largest among Debian's agents is 60 KB.
const maxMetadataBytes = 1 << 20

// Metadata is the part of an agent's self-description that picket uses (OCF Resource Agent API 1.1, section
// 4.2).
type Metadata struct {
	// Name is the name of the agent.
	Name string
	// API is the version of the standard that the agent follows. It should be 1.0 or 1.1, but some agents
	// report other values.
	API     string
	Short   string // one-line description of the agent
	Params  []Parameter
	Actions []Action
}

// Parameter describes a parameter that an agent accepts.
type Parameter struct {
	Name       string
	Required   bool
	Reloadable bool
	Deprecated bool
	// Type is string, integer, boolean, select or time. Any other type is treated as string.
	Type    string
	Default string
	// Options lists the allowed values of a select parameter.
	Options []string
}

// Action describes an action that an agent supports. Timeout and Interval are the agent's advice, or 0 if it
// gives none.
type Action struct {
	Name              string
	Timeout, Interval time.Duration
	Depth             int
}

// ParseMetadata parses the XML that an agent prints for the meta-data action. It returns an error unless the
// metadata has a name and lists the start, stop and monitor actions.
func ParseMetadata(b []byte) (Metadata, error) {
	if len(b) > maxMetadataBytes {
		return Metadata{}, fmt.Errorf("the agent's metadata is %d bytes long, but the limit is %d", len(b), maxMetadataBytes)
	}
	type xmlBool string
	var x struct {
		XMLName xml.Name `xml:"resource-agent"`
		Name    string   `xml:"name,attr"`
		API     string   `xml:"version"`
		Short   string   `xml:"shortdesc"`
		Params  []struct {
			Name       string    `xml:"name,attr"`
			Required   xmlBool   `xml:"required,attr"`
			Reloadable xmlBool   `xml:"reloadable,attr"`
			Deprecated *struct{} `xml:"deprecated"`
			Content    struct {
				Type    string `xml:"type,attr"`
				Default string `xml:"default,attr"`
				Options []struct {
					Value string `xml:"value,attr"`
				} `xml:"option"`
			} `xml:"content"`
		} `xml:"parameters>parameter"`
		Actions []struct {
			Name     string `xml:"name,attr"`
			Timeout  string `xml:"timeout,attr"`
			Interval string `xml:"interval,attr"`
			Depth    string `xml:"depth,attr"`
		} `xml:"actions>action"`
	}
	d := xml.NewDecoder(bytes.NewReader(b))
	// Metadata is written by hand, so it may contain HTML entities, or declare an encoding although it is plain
	// ASCII.
	d.Strict, d.Entity = false, xml.HTMLEntity
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	if err := d.Decode(&x); err != nil {
		return Metadata{}, fmt.Errorf("the agent's metadata is not valid OCF XML: %s", process.SanitizeLine(err.Error()))
	}
	m := Metadata{Name: process.SanitizeLine(x.Name), API: process.SanitizeLine(x.API), Short: process.SanitizeLine(x.Short)}
	isYes := func(s xmlBool) bool { return s == "1" || s == "true" || s == "yes" }
	for _, p := range x.Params {
		out := Parameter{
			Name:       process.SanitizeLine(p.Name),
			Required:   isYes(p.Required),
			Reloadable: isYes(p.Reloadable),
			Deprecated: p.Deprecated != nil,
			Type:       process.SanitizeLine(p.Content.Type),
			Default:    p.Content.Default,
		}
		for _, o := range p.Content.Options {
			out.Options = append(out.Options, o.Value)
		}
		m.Params = append(m.Params, out)
	}
	for _, a := range x.Actions {
		depth, err := strconv.Atoi(strings.TrimSpace(a.Depth))
		if err != nil {
			depth = 0 // Unparsable advice is ignored.
		}
		m.Actions = append(m.Actions, Action{Name: process.SanitizeLine(a.Name), Timeout: parseAdvisedDuration(a.Timeout), Interval: parseAdvisedDuration(a.Interval), Depth: depth})
	}
	if m.Name == "" || !m.Has("start") || !m.Has("stop") || !m.Has("monitor") {
		return Metadata{}, errors.New("the agent's metadata does not list the start, stop and monitor actions, " +
			"so it is not a resource agent")
	}
	return m, nil
}

// Has reports whether the agent supports an action.
func (m Metadata) Has(action string) bool {
	return slices.ContainsFunc(m.Actions, func(a Action) bool { return a.Name == action })
}

// Param returns the parameter with the given name, or nil if there is none.
func (m Metadata) Param(name string) *Parameter {
	i := slices.IndexFunc(m.Params, func(p Parameter) bool { return p.Name == name })
	if i < 0 {
		return nil
	}
	return &m.Params[i]
}

// Check returns an error that names the required parameters missing from params, or nil if none is missing.
func (m Metadata) Check(params []state.Param) error {
	var errs []string
	for _, p := range m.Params {
		if p.Required && !slices.ContainsFunc(params, func(x state.Param) bool { return x.Name == p.Name }) {
			errs = append(errs, fmt.Sprintf("the agent requires the parameter '%s'", p.Name))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	if d := m.Mismatches(params); d != "" { // The missing parameter may be misspelled.
		errs = append(errs, d)
	}
	return errors.New(strings.Join(errs, "; "))
}

// commonParams lists the parameters that the agents' shared library (ocf-shellfuncs) reads, whether or not an
// agent's metadata declares them.
var commonParams = []string{"trace_ra", "trace_file", "trace_dir"}

// Mismatches describes the unknown parameters and invalid values in params, or returns "" if params agrees with
// the metadata. A mismatch is no reason to reject the parameters, because metadata is often inaccurate and the
// agent itself decides. Values in secret files are not checked.
func (m Metadata) Mismatches(params []state.Param) string {
	var out []string
	for _, p := range params {
		known := m.Param(p.Name)
		switch {
		case known == nil && !slices.Contains(commonParams, p.Name):
			out = append(out, fmt.Sprintf("the agent has no parameter '%s' (known parameters: %s)", p.Name, m.paramNames()))
		case known != nil && p.File == "":
			if s := known.describeInvalidValue(p.Value); s != "" {
				out = append(out, s)
			}
		}
	}
	return strings.Join(out, "; ")
}

// describeInvalidValue explains why v is not a valid value for p, or returns "" if it is valid.
func (p Parameter) describeInvalidValue(v string) string {
	switch p.Type {
	case "integer":
		if _, err := strconv.ParseInt(strings.TrimSpace(v), 10, 64); err != nil && v != p.Default {
			return fmt.Sprintf("the parameter '%s' must be an integer, not '%s'", p.Name, process.SanitizeLine(v))
		}
	case "boolean":
		// The list holds the true values of ocf_is_true in ocf-shellfuncs and the corresponding false values.
		if !slices.Contains([]string{"yes", "true", "1", "on", "no", "false", "0", "off", "y", "n", "ja", "nein", ""}, strings.ToLower(v)) && v != p.Default {
			return fmt.Sprintf("the parameter '%s' must be true or false, not '%s'", p.Name, process.SanitizeLine(v))
		}
	case "select":
		if len(p.Options) > 0 && !slices.Contains(p.Options, v) && v != p.Default {
			return fmt.Sprintf("the parameter '%s' must be one of %s, not '%s'",
				p.Name, process.SanitizeLine(strings.Join(p.Options, ", ")), process.SanitizeLine(v))
		}
	}
	return ""
}

// paramNames lists the parameters that are not deprecated, for use in a message.
func (m Metadata) paramNames() string {
	var out []string
	for _, p := range m.Params {
		if !p.Deprecated {
			out = append(out, p.Name)
		}
	}
	if len(out) == 0 {
		return "none"
	}
	return process.SanitizeLine(strings.Join(out, ", "))
}

// parseAdvisedDuration parses a duration such as "20", "20s", "100ms", "1.5 min" or "2h" as Pacemaker does (see
// crm_get_msec in Pacemaker's lib/common/strings.c). It ignores the fractional part of the number and matches
// only the beginning of the unit. It returns 0 if s cannot be parsed.
func parseAdvisedDuration(s string) time.Duration {
	s = strings.ToLower(strings.TrimSpace(s))
	digits := len(s) - len(strings.TrimLeft(s, "+0123456789"))
	n, err := strconv.ParseInt(s[:digits], 10, 32)
	if err != nil || n < 0 {
		return 0
	}
	unit := time.Duration(0)
	switch suffix := strings.TrimSpace(strings.TrimLeft(s[digits:], ".0123456789")); {
	case suffix == "", strings.HasPrefix(suffix, "s"):
		unit = time.Second
	case strings.HasPrefix(suffix, "ms"):
		unit = time.Millisecond
	case strings.HasPrefix(suffix, "us"):
		unit = time.Microsecond
	case strings.HasPrefix(suffix, "m"):
		unit = time.Minute
	case strings.HasPrefix(suffix, "h"):
		unit = time.Hour
	}
	if unit == 0 || time.Duration(n) > 24*365*time.Hour/unit {
		return 0
	}
	return time.Duration(n) * unit
}

var _ resources.Examiner = (*Agent)(nil)

// Examine implements [resources.Examiner]. It checks that the agent may be run, that it has its required
// parameters, that it supports promotion if that is configured, and that its secrets are readable. Unless the
// service already runs on this node, Examine also runs the agent's validate-all action.
func (a *Agent) Examine(ctx context.Context) *resources.Obstacle {
	if err := process.CheckProgram(a.path, []string{a.dir}); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true}
	}
	m, err := a.Metadata(ctx)
	if ctx.Err() != nil {
		return nil // Reading the metadata takes longer than the examination may.
	}
	if err != nil {
		return &resources.Obstacle{Text: err.Error()}
	}
	if err := m.Check(a.opt.Params); err != nil {
		return &resources.Obstacle{Text: fmt.Sprintf("%s: %v", a.name(), err), Sure: true}
	}
	if a.opt.Copies == state.Promoted && !(m.Has("promote") && m.Has("demote")) {
		return &resources.Obstacle{
			Text: a.name() + " does not support promotion: remove 'promote: true', or set 'clone: true' to run it on every node",
			Sure: true,
		}
	}
	if _, _, err := a.paramEnv(true); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: true, Absent: errors.Is(err, fs.ErrNotExist)}
	}
	if !a.opt.Supervisor.IsTracked(a.opt.ID) {
		if err := a.runValidateAll(ctx, m); err != nil && ctx.Err() == nil {
			return &resources.Obstacle{Text: err.Error(), Absent: true}
		}
	}
	if d := m.Mismatches(a.opt.Params); d != "" {
		return &resources.Obstacle{
			Text:  fmt.Sprintf("%s: %s; picket passes the configured parameters unchanged", a.name(), d),
			Works: true,
		}
	}
	return nil
}
