package agent

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
)

// agentNamePattern matches a valid agent name.
var agentNamePattern = lazyregexp.New(`^fence_[a-z0-9_-]{1,60}$`)

var keys = clusterfile.Keys[entryReader]{
	{
		Name: "agent", Default: clusterfile.Required,
		Doc: "The name of the program in `/usr/sbin`. Install it on every node.",
		Value: clusterfile.Custom(schema.Pattern(`^(stonith:)?(/usr/sbin/)?fence_[a-z0-9_-]+$`, "the name of a fence agent, such as fence_apc"),
			func(_ *clusterfile.Entry, f clusterfile.Field, r *entryReader) { r.readAgentName(f) }),
	},
	{
		Name: "params",
		Doc: "The agent's parameters, which `fence_NAME -o metadata` lists. To read a secret from a file, append `_file` to the " +
			"parameter's name.",
		Value: clusterfile.Custom(schema.Map(nil, schema.Text, 0).OrEmpty(),
			func(_ *clusterfile.Entry, f clusterfile.Field, r *entryReader) { r.readParams(f) }),
	},
	{
		Name: "port", Default: "The machine with the node's UUID, if the agent can search by UUID",
		Doc: "The outlet, or the name of the virtual machine.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entryReader) {
			r.o.Port, _ = e.Text(f, "port", "what the agent controls, such as an outlet or the name of a machine")
			r.checkPlainText(f, r.o.Port)
		}),
	},
	{
		Name: "timeout", Default: "The agent's own timeouts, plus a margin",
		Doc: "The time allowed for one power operation, {range}. picket raises a value that is shorter than the agent's own " +
			"timeouts.",
		Value: clusterfile.Duration(minTimeout, maxTimeout, 0, func(r *entryReader, v time.Duration) { r.o.Timeout = v }),
	},
	device.IdentityKey(func(r *entryReader, v bool) { r.isTrusted = v }),
}

// readEntry parses an agent entry of the cluster configuration into d. It implements Kind.Read.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) device.InlineSecret {
	r := entryReader{e: e, node: node, o: Options{Node: node}, paramFields: map[string]clusterfile.Field{}}
	r.timeoutField = keys.Read(e, &r)["timeout"]
	if e.Bad() || r.o.Agent == "" {
		return device.InlineSecret{}
	}
	r.readPacemakerAttributes()
	if r.checkSupported(); e.Bad() {
		return device.InlineSecret{}
	}
	r.checkAgainstMetadata()
	r.extendTimeoutForAgent()
	r.warnIfOffProofIsWeak()
	d.Other = state.NewOther(kindName, r.o)
	d.Other.Trusted, d.Other.Timeout = r.isTrusted, r.o.Timeout
	if len(r.inlineSecrets) == 0 {
		return device.InlineSecret{}
	}
	first := r.inlineSecrets[0]
	first.More = r.inlineSecrets[1:]
	return first
}

// entryReader collects the options of one configuration entry.
type entryReader struct {
	e               *clusterfile.Entry
	node            ids.Node
	o               Options
	isTrusted       bool
	agentField      clusterfile.Field // the 'agent' key
	timeoutField    clusterfile.Field
	paramFields     map[string]clusterfile.Field // the parameters, by their current names
	pacemakerFields []clusterfile.Field          // Pacemaker's pcmk_* attributes
	inlineSecrets   []device.InlineSecret
}

// readAgentName parses and validates the 'agent' key.
func (r *entryReader) readAgentName(f clusterfile.Field) {
	s, ok := r.e.Text(f, "agent", "the name of a fence agent, such as fence_apc")
	if !ok {
		return
	}
	r.agentField = f
	s = strings.TrimPrefix(strings.TrimPrefix(s, "stonith:"), "/usr/sbin/")
	if words := strings.Fields(s); len(words) > 1 {
		r.e.Fail(f.Val, suggestAgentEntry(words, r.node), "'agent' accepts only the name of the agent")
		return
	}
	if why, found := known.Never[s]; found {
		r.e.Fail(f.Val, why[1], "%s %s", s, why[0])
		return
	}
	if why, found := known.Unusable[s]; found {
		r.e.Warn(f.Val, why[1], "%s %s, so picket does not use it", s, why[0])
	}
	if !agentNamePattern.MatchString(s) {
		r.e.Fail(f.Val, "write a name such as fence_apc; 'ls /usr/sbin/fence_*' lists the installed agents",
			"'%s' is not the name of a fence agent", clusterfile.Clip(s))
		return
	}
	r.o.Agent = s
}

// checkPlainText reports an error and returns false if v is too long or contains control characters.
func (r *entryReader) checkPlainText(f clusterfile.Field, v string) bool {
	if strings.IndexFunc(v, func(c rune) bool { return c < ' ' || c == 0x7f }) >= 0 || len(v) > 1024 {
		r.e.Fail(f.Pos(), "", "the value of '%s' is longer than 1024 bytes or contains control characters",
			clusterfile.Clip(f.Name))
		return false
	}
	return true
}

// maxParams is the maximum number of parameters in an entry. No agent has that many.
const maxParams = 100

// readParams parses the 'params' key. It treats every value as a string, whatever its YAML type.
func (r *entryReader) readParams(f clusterfile.Field) {
	list := r.e.Fields(f, "params of "+r.e.What, "one key per parameter, such as {ip: 10.20.30.5, username: picket}")
	if len(list) > maxParams {
		r.e.Fail(f.Key, "", "an agent can have at most %d parameters, not %d", maxParams, len(list))
		return
	}
	for _, p := range list {
		if strings.HasPrefix(p.Name, "pcmk_") {
			r.pacemakerFields = append(r.pacemakerFields, p)
			continue
		}
		v, ok := r.e.Text(p, "the parameter '"+clusterfile.Clip(p.Name)+"'", "its value")
		if !ok || !r.checkPlainText(p, v) {
			continue
		}
		r.addParam(p, v)
	}
}

// paramNamePattern matches a valid parameter name.
var paramNamePattern = lazyregexp.New(`^[A-Za-z0-9_-]{1,64}$`)

// addParam validates one parameter and records it under its current name.
func (r *entryReader) addParam(p clusterfile.Field, v string) {
	name := p.Name
	if newName := known.Renamed[name]; newName != "" {
		name = newName
	} else if base, ok := strings.CutSuffix(name, "_file"); ok && known.IsSecret(known.Renamed[base]) {
		// for example, passwd_file
		name = known.Renamed[base] + "_file"
	}
	first, twice := r.paramFields[name]
	switch why, fix, _ := strings.Cut(known.Refused[name], ": "); {
	case !paramNamePattern.MatchString(name):
		r.e.Fail(p.Key, "", "'%s' is not a valid parameter name", clusterfile.Clip(p.Name))
	case twice:
		r.e.Fail(p.Key, "keep only one of them", "'%s' and '%s' are the same parameter", first.Name, p.Name)
	case why != "" && name != "action" && normalizeBool(v) == "0":
		return // a refused parameter that is set to false is harmless
	case why != "":
		r.e.Fail(p.Key, fix, "the parameter '%s' is not allowed: %s", p.Name, why)
	case name == "method" && v != "onoff":
		r.e.Fail(p.Pos(), "remove it", "the method '%s' is not supported: %s", clusterfile.Clip(v), known.Dropped[name])
	case known.Dropped[name] != "":
		r.e.Warn(p.Key, "remove it", "the parameter '%s' is ignored: %s", p.Name, known.Dropped[name])
	case name == "plug":
		if r.o.Port == "" {
			r.o.Port = v
		}
	case known.IsSecret(name):
		r.inlineSecrets = append(r.inlineSecrets, device.InlineSecret{At: p.Val, Text: v, Password: v, Key: p.Name, File: secretFileSetter(name)})
		r.e.Warn(p.Key, "store the value in a file with mode 0600 on every node, and set '"+p.Name+"_file: FILE' instead",
			"the secret parameter '%s' is visible to anyone who can read this file", p.Name)
	default:
		r.o.set(name, v)
	}
	r.paramFields[name] = p
}

// secretFileSetter returns a function that changes a device to read the secret parameter name from a file.
func secretFileSetter(name string) func(d *state.FenceDevice, path string) {
	return func(d *state.FenceDevice, path string) {
		o := decodeOptions(*d)
		o.set(name+"_file", path)
		other := *d.Other // copy it, because another configuration shares the original
		other.Options = state.NewOther(kindName, o).Options
		d.Other = &other
	}
}

// checkSupported reports the errors that do not depend on the installed version of the agent.
func (r *entryReader) checkSupported() {
	for name, f := range r.paramFields {
		if g, both := r.paramFields[name+"_file"]; both && known.IsSecret(name) {
			r.e.Fail(g.Key, "keep only one of them", "the parameter '%s' is given both inline and in a file", f.Name)
		}
		if _, ok := secretParamOf(name); ok && !strings.HasPrefix(r.o.get(name), "/") {
			r.e.Fail(f.Pos(), "write the file's full path on the nodes, such as /etc/picket/"+string(r.node)+".pass",
				"'%s' is not an absolute path", f.Name)
		}
	}
	if known.ByIPMI[r.o.Agent] {
		r.e.Fail(
			r.agentField.Pos(),
			"write "+suggestIPMIEntry(&r.o, r.node)+": picket has built-in IPMI support, which verifies the machine's identity",
			"%s exposes the password to all local users (in ps) and cannot verify which machine it controls",
			r.o.Agent,
		)
	}
}

// suggestIPMIEntry returns the ipmitool entry that is equivalent to the fence_ipmilan options o.
func suggestIPMIEntry(o *Options, node ids.Node) string {
	host, user, file := "ITS-BMC", "admin", "/etc/picket/"+string(node)+".bmc"
	for name, v := range map[string]*string{"ip": &host, "username": &user, "password_file": &file} {
		if s := o.get(name); s != "" && !strings.ContainsAny(s, " '\"") {
			*v = s
		}
	}
	more := ""
	if p := o.get("ipport"); p != "" && p != "623" {
		more += " -p " + p
	}
	if c := o.get("cipher"); c == "3" {
		more += " -C 3"
	}
	return fmt.Sprintf("'- ipmitool: -I lanplus -H %s -U %s -f %s%s'", clusterfile.Clip(host), clusterfile.Clip(user),
		clusterfile.Clip(file), clusterfile.Clip(more))
}

// extendTimeoutForAgent makes the timeout at least as long as the agent's own timeouts, up to maxTimeout. An agent that is
// killed earlier may already have sent a command, and cannot report the result.
func (r *entryReader) extendTimeoutForAgent() {
	minimum, byDefault := r.o.powerTimeouts()
	if r.o.Timeout == 0 {
		r.o.Timeout = byDefault
	}
	switch minimum += timeoutMargin; {
	case minimum > maxTimeout:
		r.e.Warn(r.agentField.Pos(), "set a shorter power_timeout and shell_timeout in 'params:'",
			"%s allows itself %s for a power operation, but picket terminates it after %s", r.o.Agent, minimum, maxTimeout)
		r.o.Timeout = maxTimeout
	case r.o.Timeout < minimum:
		r.e.Warn(r.timeoutField.Pos(), "remove 'timeout', or set a shorter power_timeout in 'params:'",
			"timeout is %s, but %s allows itself %s, so picket uses the longer time", r.o.Timeout, r.o.Agent, minimum)
		r.o.Timeout = minimum
	}
}

// warnIfOffProofIsWeak warns if the agent's "off" status cannot confirm fencing, does so only after a delay, or
// relies on a trusted identity.
func (r *entryReader) warnIfOffProofIsWeak() {
	if better := known.Better[r.o.Agent]; better != "" {
		r.e.Warn(r.agentField.Pos(), "use "+better+" instead (see docs/reference/fence-devices.md)",
			"%s cannot distinguish a machine that is suspended or running on another host from one that is off, "+
				"so failover is blocked (HELD) unless picket itself powered the machine off", r.o.Agent)
	}
	if delay := known.OffSemanticsOf(r.o.Agent).StillOnFor; delay > 0 {
		r.e.Warn(r.agentField.Pos(), "use 'redfish: https://BMC' instead (see docs/reference/fence-devices.md)",
			"%s may report a machine as off while it is still running, so picket waits %v before it trusts that report", r.o.Agent, delay)
	}
	method := known.Finds[r.o.Agent]
	switch {
	case r.isTrusted:
		r.e.Warn(r.e.At, "remove 'identity', and prove the identity with 'picket fence drill' instead",
			"the identity of %s is trusted, not verified", r.e.What)
	case method == known.ByUUID && r.o.Port != "":
		r.e.Warn(r.e.At, "remove 'port', so that the machine is found and verified by its UUID",
			"%s with a port cannot verify which machine it controls, so it needs a fence drill", r.o.Agent)
	}
}

// checkAgainstMetadata validates the entry against the agent's metadata, if the agent is installed. It only
// reports errors and warnings. The parsed options must not depend on the metadata, because the Raft log entry
// has to be the same wherever the file is read.
func (r *entryReader) checkAgainstMetadata() {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	m, err := loadMetadata(ctx, r.o.Agent)
	if err != nil {
		r.e.Warn(r.agentField.Pos(), "", "%s %v; its parameters are not checked", r.o.Agent, err)
		return
	}
	if !m.canReboot {
		r.e.Fail(r.agentField.Pos(), known.SwitchPower, "%s %s", r.o.Agent, known.CutsNet)
		return
	}
	if e, applies := m.earlyOff(r.o.Agent); applies {
		r.e.Fail(r.agentField.Pos(), e.Advice, "%s %s", r.o.Agent, e.Why)
		return
	}
	if m.unknownVersion != "" {
		r.e.Warn(r.agentField.Pos(), device.CautionRemedy, "%s %s", r.o.Agent, m.unknownVersion)
	}
	for name, f := range r.paramFields {
		r.checkParam(m, name, f)
	}
	for i, p := range m.params {
		if _, old := known.Renamed[p.name]; p.required && (!old || m.lookupParam(known.Renamed[p.name]) == &m.params[i]) {
			r.requireParam(p.name)
		}
	}
}

// requireParam reports an error if the entry lacks the required parameter param.
func (r *entryReader) requireParam(param string) {
	name := cmp.Or(known.Renamed[param], param)
	_, given := r.paramFields[name]
	_, givenAsFile := r.paramFields[name+"_file"]
	switch {
	case given, givenAsFile, name == "action":
	case name != "plug":
		r.e.Fail(r.e.At, "add it to 'params:'", "%s requires the parameter '%s'", r.o.Agent, param)
	case r.o.Port == "" && known.Finds[r.o.Agent] == known.ByPort:
		r.e.Fail(r.e.At, "set 'port: ...' to the outlet or the machine", "%s does not specify which outlet or machine %s controls", r.e.What,
			r.o.Agent)
	}
}

// checkParam validates the name and the value of one parameter against the agent's metadata.
func (r *entryReader) checkParam(m *metadata, name string, f clusterfile.Field) {
	param := m.lookupParam(name)
	if base, ok := secretParamOf(name); param == nil && ok {
		if m.lookupParam(base) != nil {
			return
		}
	}
	if param == nil && (name == "plug" || known.Dropped[name] != "") {
		return
	}
	if param == nil {
		r.e.Known(f, "the parameters of "+r.o.Agent, m.configurableNames()...)
		return
	}
	if v := r.o.get(name); v != "" {
		if expected := param.validValuesIfInvalid(v); expected != "" {
			r.e.Fail(f.Pos(), "write "+expected, "the parameter '%s' of %s has the invalid value '%s'", f.Name, r.o.Agent, clusterfile.Clip(v))
		}
	}
}
