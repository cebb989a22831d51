package agent

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
)

// Options are what an entry of the cluster file says of an agent. They are the same on every node, whether the agent is
// installed there or not.
type Options struct {
	Agent string `json:"agent"`
	// Params are sorted by name, each under its new name. Secrets are never among them, only the names of their files.
	Params []Param `json:"params,omitempty"`
	// Port is what the agent switches: an outlet, a machine. Without one that is the machine that has the node's UUID,
	// or the only one that there is.
	Port string   `json:"port,omitempty"`
	Node ids.Node `json:"node"`
	// Timeout is how long one power operation may take. The log has it beside the options.
	Timeout time.Duration `json:"-"`
}

// Param is one parameter of the agent, or NAME_file for a secret called NAME.
type Param struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// set adds a parameter, or gives it another value.
func (o *Options) set(name, value string) {
	i, found := slices.BinarySearchFunc(o.Params, name, func(p Param, n string) int { return strings.Compare(p.Name, n) })
	if found {
		o.Params[i].Value = value
		return
	}
	o.Params = slices.Insert(slices.Clone(o.Params), i, Param{name, value})
}

// get returns the value of a parameter, "" where it has none.
func (o *Options) get(name string) string {
	for _, p := range o.Params {
		if p.Name == name {
			return p.Value
		}
	}
	return ""
}

// checkAllowed says why such a device is not used, where that is so.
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

// secretParamOf returns which parameter a file holds, if NAME_file means that.
func secretParamOf(name string) (string, bool) {
	base, ok := strings.CutSuffix(name, "_file")
	return base, ok && known.IsSecret(base)
}

// snmpConfTokens are the secrets of agents that call snmpget and snmpset with them, for everybody who can run ps (prepare_cmd
// of fencing_snmp.py), and the words of snmp.conf(5) by which these programs find them themselves.
var snmpConfTokens = map[string]string{
	"community": "defCommunity", "password": "defAuthPassphrase", "snmp_priv_passwd": "defPrivPassphrase",
}

// agentInput is what the agent reads from its standard input: a line for each parameter, under the name by which this
// version of the agent knows it. One that it does not know is never sent: it would be written into the system's log,
// with its value.
type agentInput struct {
	lines       []string
	secrets     []string // the secrets
	snmpConf    []string // lines of snmp.conf
	actionParam string   // the names of these parameters
	portParam   string
}

func (o *Options) buildInput(m *metadata) (in agentInput, err error) {
	for _, p := range o.Params {
		param, v := m.lookupParam(p.Name), p.Value
		if param == nil {
			base, isSecret := secretParamOf(p.Name)
			if !isSecret || m.lookupParam(base) == nil {
				return in, fmt.Errorf("does not support the parameter '%s' in the version that this node has", p.Name)
			}
			param = m.lookupParam(base)
			if v, err = call.ReadSecret(p.Value); err != nil {
				return in, err
			}
			in.secrets = append(in.secrets, v)
			if token := snmpConfTokens[base]; token != "" && m.lookupParam("snmp_version") != nil {
				in.snmpConf = append(in.snmpConf, token+" "+v)
				if base != "community" {
					continue
				}
				v = "" // else the agent takes a default; net-snmp takes an empty one for none
			}
		}
		if t := normalizeBool(v); param.kind == "boolean" && t != "" {
			v = t
		}
		in.lines = append(in.lines, param.name+"="+quoteValue(v))
	}
	if len(in.snmpConf) > 1 && o.get("snmp_sec_level") == "" && o.get("snmp_priv_passwd_file") != "" {
		in.lines = append(in.lines, "snmp_sec_level=authPriv") // as the agent does where it sees both (complete_missed_params)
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

// render is the whole input for an action at a port. Of a parameter that comes twice agents take the last value.
func (in *agentInput) render(action, port string, extra ...string) string {
	lines := append(slices.Concat(in.lines, extra), in.actionParam+"="+action)
	if port != "" {
		lines = append(lines, in.portParam+"="+quoteValue(port))
	}
	return strings.Join(lines, "\n") + "\n"
}

// quoteValue keeps what fencing.py would take off a value: blanks around it, and one pair of quotes (_parse_input_stdin).
func quoteValue(v string) string {
	if v != strings.TrimSpace(v) || len(v) > 1 && v[0] == '"' && v[len(v)-1] == '"' {
		return `"` + v + `"`
	}
	return v
}
