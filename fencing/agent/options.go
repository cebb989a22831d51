package agent

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/internal/secretfile"
)

// Options is the configuration of one agent entry. It is the same on every node, whether or not the agent is
// installed there.
type Options struct {
	// Agent is the name of the program, such as fence_apc.
	Agent string `json:"agent"`
	// Params holds the parameters under their current names, sorted by name. It never contains secrets, only
	// the paths of the files that hold them.
	Params []Param `json:"params,omitempty"`
	// Port is the outlet or machine that the agent controls. If Port is empty, the agent controls the machine
	// with the node's UUID, or the only machine that the device has.
	Port string `json:"port,omitempty"`
	// Node is the node that the agent fences.
	Node ids.Node `json:"node"`
	// Timeout is the time limit for one power operation. The Raft log stores it separately from the options.
	Timeout time.Duration `json:"-"`
}

// Param is one parameter of an agent. For a secret called NAME, Name is NAME_file and Value is the path of the
// file.
type Param struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// set adds a parameter or replaces its value.
func (o *Options) set(name, value string) {
	i, found := slices.BinarySearchFunc(o.Params, name, func(p Param, n string) int { return strings.Compare(p.Name, n) })
	if found {
		o.Params[i].Value = value
		return
	}
	o.Params = slices.Insert(slices.Clone(o.Params), i, Param{name, value})
}

// get returns the value of a parameter, or "" if it is not set.
func (o *Options) get(name string) string {
	for _, p := range o.Params {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// checkAllowed returns an error if picket refuses to use the agent or one of its parameters.
func (o *Options) checkAllowed() error {
	for _, list := range []map[string][2]string{known.Never, known.Unusable} {
		if why, found := list[o.Agent]; found {
			return fmt.Errorf("%s: %s", why[0], why[1])
		}
	}
	for _, p := range o.Params {
		if why := known.Refused[p.Name]; why != "" && normalizeBool(p.Value) != "0" {
			return fmt.Errorf("has the parameter '%s': %s", p.Name, why)
		}
	}
	return nil
}

// secretParamOf reports whether name has the form NAME_file for a secret parameter NAME, and returns NAME.
func secretParamOf(name string) (string, bool) {
	base, ok := strings.CutSuffix(name, "_file")
	return base, ok && known.IsSecret(base)
}

// snmpConfTokens maps the secret parameters of SNMP agents to the equivalent snmp.conf(5) directives. These
// agents would pass the secrets to snmpget and snmpset as arguments, which anyone who can run ps can read (see
// prepare_cmd in fencing_snmp.py). With the directives, the programs read the secrets from a file instead.
var snmpConfTokens = map[string]string{
	"community": "defCommunity", "password": "defAuthPassphrase", "snmp_priv_passwd": "defPrivPassphrase",
}

// agentInput is the standard input of an agent. It has one line per parameter, under the name that the
// installed version of the agent uses. A parameter that the agent does not support is never sent, because the
// agent would write its name and value to the system log.
type agentInput struct {
	lines       []string
	secrets     []string // values to keep out of messages
	snmpConf    []string // lines of snmp.conf
	actionParam string   // the agent's names for these two parameters
	portParam   string
}

// buildInput reads the secret files and returns the input for the agent that m describes.
func (o *Options) buildInput(m *metadata) (in agentInput, err error) {
	for _, p := range o.Params {
		param, v := m.lookupParam(p.Name), p.Value
		if param == nil {
			base, isSecret := secretParamOf(p.Name)
			if !isSecret || m.lookupParam(base) == nil {
				return in, fmt.Errorf("does not support the parameter '%s' in the version that this node has", p.Name)
			}
			param = m.lookupParam(base)
			if v, err = secretfile.ReadLine(p.Value); err != nil {
				return in, err
			}
			in.secrets = append(in.secrets, v)
			if token := snmpConfTokens[base]; token != "" && m.lookupParam("snmp_version") != nil {
				in.snmpConf = append(in.snmpConf, token+" "+v)
				if base != "community" {
					continue
				}
				v = "" // without the parameter the agent would use a default; net-snmp ignores an empty community
			}
		}
		if t := normalizeBool(v); param.kind == "boolean" && t != "" {
			v = t
		}
		in.lines = append(in.lines, param.name+"="+quoteValue(v))
	}
	if len(in.snmpConf) > 1 && o.get("snmp_sec_level") == "" && o.get("snmp_priv_passwd_file") != "" {
		// the agent does this itself when it sees both secrets (complete_missed_params)
		in.lines = append(in.lines, "snmp_sec_level=authPriv")
	}
	in.actionParam, in.portParam = "action", "plug"
	if param := m.lookupParam("action"); param != nil {
		in.actionParam = param.name
	}
	if param := m.lookupParam("plug"); param != nil {
		in.portParam = param.name
	}
	return in, nil
}

// render returns the complete input for an action on a port. If a parameter occurs twice, agents use the last
// value.
func (in *agentInput) render(action, port string, extra ...string) string {
	lines := append(slices.Concat(in.lines, extra), in.actionParam+"="+action)
	if port != "" {
		lines = append(lines, in.portParam+"="+quoteValue(port))
	}
	return strings.Join(lines, "\n") + "\n"
}

// quoteValue quotes v if fencing.py would otherwise change it. fencing.py strips surrounding white space and
// one pair of quotes (see _parse_input_stdin).
func quoteValue(v string) string {
	if v != strings.TrimSpace(v) || len(v) > 1 && v[0] == '"' && v[len(v)-1] == '"' {
		return `"` + v + `"`
	}
	return v
}
