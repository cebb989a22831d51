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
	i, there := slices.BinarySearchFunc(o.Params, name, func(p Param, n string) int { return strings.Compare(p.Name, n) })
	if there {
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

// refused says why such a device is not used, where that is so.
func (o *Options) refused() error {
	for _, list := range []map[string][2]string{known.Never, known.Unusable} {
		if why, no := list[o.Agent]; no {
			return fmt.Errorf("%s: %s", why[0], why[1])
		}
	}
	for _, p := range o.Params {
		if why := known.Refused[p.Name]; why != "" && boolValue(p.Value) != "0" {
			return fmt.Errorf("has the parameter '%s': %s", p.Name, why)
		}
	}
	return nil
}

// secretOf returns which parameter a file holds, if NAME_file means that.
func secretOf(name string) (string, bool) {
	base, ok := strings.CutSuffix(name, "_file")
	return base, ok && known.IsSecret(base)
}

// snmpConf are the secrets of agents that call snmpget and snmpset with them, for everybody who can run ps (prepare_cmd
// of fencing_snmp.py), and the words of snmp.conf(5) by which these programs find them themselves.
var snmpConf = map[string]string{
	"community": "defCommunity", "password": "defAuthPassphrase", "snmp_priv_passwd": "defPrivPassphrase",
}

// input is what the agent reads from its standard input: a line for each parameter, under the name by which this
// version of the agent knows it. One that it does not know is never sent: it would be written into the system's log,
// with its value.
type input struct {
	lines  []string
	hide   []string // the secrets
	conf   []string // lines of snmp.conf
	action string   // the names of these parameters
	port   string
}

func (o *Options) input(m *metadata) (in input, err error) {
	for _, p := range o.Params {
		k, v := m.param(p.Name), p.Value
		if k == nil {
			base, is := secretOf(p.Name)
			if !is || m.param(base) == nil {
				return in, fmt.Errorf("does not support the parameter '%s' in the version that this node has", p.Name)
			}
			k = m.param(base)
			if v, err = call.ReadSecret(p.Value); err != nil {
				return in, err
			}
			in.hide = append(in.hide, v)
			if token := snmpConf[base]; token != "" && m.param("snmp_version") != nil {
				in.conf = append(in.conf, token+" "+v)
				if base != "community" {
					continue
				}
				v = "" // else the agent takes a default; net-snmp takes an empty one for none
			}
		}
		if t := boolValue(v); k.kind == "boolean" && t != "" {
			v = t
		}
		in.lines = append(in.lines, k.name+"="+quoted(v))
	}
	if len(in.conf) > 1 && o.get("snmp_sec_level") == "" && o.get("snmp_priv_passwd_file") != "" {
		in.lines = append(in.lines, "snmp_sec_level=authPriv") // as the agent does where it sees both (complete_missed_params)
	}
	in.action, in.port = "action", "plug"
	if k := m.param("action"); k != nil {
		in.action = k.name
	}
	if k := m.param("plug"); k != nil {
		in.port = k.name
	}
	return in, nil
}

// text is the whole input for an action at a port. Of a parameter that comes twice agents take the last value.
func (in *input) text(action, port string, more ...string) string {
	lines := append(slices.Concat(in.lines, more), in.action+"="+action)
	if port != "" {
		lines = append(lines, in.port+"="+quoted(port))
	}
	return strings.Join(lines, "\n") + "\n"
}

// quoted keeps what fencing.py would take off a value: blanks around it, and one pair of quotes (_parse_input_stdin).
func quoted(v string) string {
	if v != strings.TrimSpace(v) || len(v) > 1 && v[0] == '"' && v[len(v)-1] == '"' {
		return `"` + v + `"`
	}
	return v
}
