package config

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
)

// MaxChecks is the maximum number of health checks in one group.
const MaxChecks = 32

const (
	checkExample = "'- http: http://127.0.0.1:8080/health'"
	checksHint   = "make it an entry of the group's 'checks:'"
)

// checkSyntax describes a mapping that configures one probe.
type checkSyntax struct {
	kinds []kind.Kind
	// kindNames are the keys that select the kind, common are those that the kinds do not read, and keys are all keys.
	kindNames []string
	common    clusterfile.Specs
	keys      keySet
	// example and twoKindsAdvice appear in error messages.
	example, twoKindsAdvice string
}

const checkAddressHint = "the whole address is the value of 'http' (a URL) or of 'tcp' (HOST:PORT)"

// probeHints holds the advice for keys that the checks of other programs have.
var probeHints = map[string]string{
	"monitor":    "the schedule of a check has the keys 'interval' and 'timeout'",
	"body":       "the key for the body of a request is 'send', and the key for text in the response is 'expect'",
	"postgresql": "the key for a check that logs in to PostgreSQL is 'postgresql_login'",
	"dbname":     "the key for the name of the database is 'database'",
	"retries":    "the key for the number of failed probes in a row is 'fall'",
	"password":   "a check reads its password from the file that 'password_file' names",
	"type":       "remove it, because the key that holds the address, 'http' or 'tcp', selects the kind",
	"host":       checkAddressHint, "address": checkAddressHint, "port": checkAddressHint, "path": checkAddressHint,
}

func newCheckSyntax(list []kind.Kind, common clusterfile.Specs, example, twoKindsAdvice string, hints map[string]string) checkSyntax {
	maps.Copy(hints, probeHints)
	common = slices.Concat(kinds.CheckScheduleKeys.Specs(), common)
	s := checkSyntax{kinds: list, common: common, keys: keySet{hints: hints}, example: example, twoKindsAdvice: twoKindsAdvice}
	for _, k := range list {
		s.kindNames = append(s.kindNames, k.Name)
		s.keys.known = append(s.keys.known, k.Keys[1:].Names()...)
	}
	s.keys.known = slices.Concat(s.kindNames, slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.keys.known, common.Names())))))
	return s
}

func (s checkSyntax) schema(noun string) *schema.Schema {
	return entrySchema(noun, s.common, keysOfKinds(s.kinds)...)
}

// checkSyntaxOfEntries describes an entry of "checks".
var checkSyntaxOfEntries = newCheckSyntax(kinds.Checks, checkPolicyKeys.Specs(), checkExample, "split it into two entries", map[string]string{
	"args":   "the arguments follow the program in the value of 'command'",
	"grace":  "the key for the time that a service may take to become ready is 'start_timeout'",
	"weight": "to keep the group running when the check fails on every node, give the check 'clone: true'",
})

// checkOnlyKeys are the keys that indicate a check wherever they appear.
var checkOnlyKeys = []string{"http", "tcp", "postgresql_login", "command", "method", "status", "headers", "send", "expect_regex", "redirects", "server_name",
	"cert_file", "key_file", "rise", "fall", "precondition"}

func isCheckKind(key string) bool {
	return slices.ContainsFunc(kinds.Checks, func(k kind.Kind) bool { return k.Name == key })
}

// entryKeys returns the keys of a mapping, or of the first entry of a list.
func entryKeys(n *yaml.Node) []string {
	if isList(n) && len(n.Content) > 0 {
		n = n.Content[0]
	}
	return mappingKeys(n)
}

// readChecks reads a group's "checks" list, and adds the checks to g.Resources in the order in which they start.
// valid is set if the rest of the group has no errors.
func (r *clusterReader) readChecks(g *state.GroupConfig, f field, valid bool) {
	checked := g
	if !valid { // Resources may be missing, which must not cause further errors.
		checked = &state.GroupConfig{Name: g.Name}
	}
	subject := "checks of group " + string(g.Name)
	items := r.readList(f.val, subject, "one entry per check, such as "+checkExample)
	if len(items) > MaxChecks {
		r.fail(f.key, "", "%s lists %d checks, but the maximum is %d", subject, len(items), MaxChecks)
		return
	}
	if r.totalResources += len(items); r.totalResources > r.maxTotalResources {
		return // readGroups reports the error.
	}
	var before, after []state.ResourceConfig
	for _, it := range r.rejectStrayEntries(items) {
		res, ok := r.readCheck(checked, it)
		if !ok {
			continue
		}
		if first := r.nodeAt["id/"+string(res.ID)]; first != nil {
			line, _ := positionOf(first)
			r.fail(it, "give one of them a different 'name'", "two checks are named %s (the first is on line %d)", res.ID, line)
			continue
		}
		r.nodeAt["id/"+string(res.ID)] = it
		if res.Check.Precondition {
			before = append(before, res)
		} else {
			after = append(after, res)
		}
	}
	g.Resources = slices.Concat(before, g.Resources, after)
}

// readProbe lets the kind that the mapping n selects read its keys. It reads the schedule, returns the other common keys, and
// reports whether there was no error.
func (r *clusterReader) readProbe(subject string, n *yaml.Node, syntax checkSyntax) (res state.ResourceConfig, common []field, ok bool) {
	errsBefore := len(r.errs) + r.omittedErrs
	failed := func() bool { return len(r.errs)+r.omittedErrs > errsBefore }
	var chosen []kind.Kind
	known := syntax.keys
	for _, k := range syntax.kinds {
		if slices.Contains(mappingKeys(n), k.Name) {
			chosen, known.suggestable = append(chosen, k), slices.Concat(k.Keys.Names(), syntax.common.Names())
		}
	}
	var own, schedule []field
	for _, f := range r.readMapping(n, subject, syntax.example) {
		switch {
		case !r.checkKey(f, subject, known):
		case slices.Contains(kinds.CheckScheduleKeys.Names(), f.name):
			schedule = append(schedule, f)
		case slices.Contains(syntax.common.Names(), f.name):
			common = append(common, f)
		default:
			own = append(own, f)
		}
	}
	r.hasUnknownKey = failed()
	res.Check = &state.HealthCheck{}
	readKeys(r.document, kinds.CheckScheduleKeys, "%s of "+subject, schedule, &res)
	switch {
	case len(chosen) > 1:
		r.fail(n, syntax.twoKindsAdvice, "%s has two kinds, '%s' and '%s'", subject, chosen[0].Name, chosen[1].Name)
	case len(chosen) == 1:
		k := chosen[0]
		k.Read(r.newKindEntry(subject, n, own, k.Keys.Names(), func(f field) {
			r.fail(f.key, r.adviceToRemove(f), "'%s' is not allowed in %s of kind '%s'", f.name, subject, k.Name)
		}), &res)
	case !failed():
		r.fail(n, "write "+syntax.example, "%s does not specify its kind with one of the keys %s", subject, strings.Join(syntax.kindNames, ", "))
	}
	return res, common, !failed()
}

// readCheck reads one entry of a "checks" list and reports whether it is valid.
func (r *clusterReader) readCheck(g *state.GroupConfig, n *yaml.Node) (res state.ResourceConfig, ok bool) {
	subject, errsBefore := "a check of group "+string(g.Name), len(r.errs)+r.omittedErrs
	failed := func() bool { return len(r.errs)+r.omittedErrs > errsBefore }
	res, fields, ok := r.readProbe(subject, n, checkSyntaxOfEntries)
	if !ok {
		return res, false
	}
	common := fieldsByName(fields)
	// The ID includes the group, because several groups may check the same target.
	_, name, _ := strings.Cut(string(res.ID), ":")
	addr, _ := netip.ParseAddr(state.TargetHost(name))
	if f, set := common["name"]; set {
		if name, ok = r.readText(f, "name of "+subject, "a name such as api"); ok {
			r.checkName(f.val, "", "check name", name)
		}
	}
	res.ID = ids.Resource(res.Kind() + ":" + string(g.Name) + ":" + name)
	r.readCheckPolicy(g, subject, fields, &res)
	if !failed() && g.HasAddress(addr) && (res.Check.Precondition || res.RunsEverywhere()) {
		// Such a check passes on every node while the group runs, so nothing else would reveal the mistake before a failover.
		key := "precondition"
		if res.RunsEverywhere() {
			key = "clone"
		}
		r.fail(common[key].key, "remove '"+key+"', or probe the node's own service at a loopback address",
			"group %s could never start or fail over, because this check must pass first and probes the group's own virtual IP %s", g.Name, addr)
	}
	return res, !failed()
}

// readCheckPolicy reads the keys that determine when a check runs and what its failure causes.
func (r *clusterReader) readCheckPolicy(g *state.GroupConfig, subject string, fields []field, res *state.ResourceConfig) {
	var policy checkPolicy
	readKeys(r.document, checkPolicyKeys, "%s of "+subject, fields, &policy)
	keys, precondition := fieldsByName(fields), policy.isPrecondition
	if policy.isClone {
		res.Copies = state.Cloned
		for _, key := range []string{"on_fail", "service", "start_timeout"} {
			if f, set := keys[key]; set {
				r.fail(f.key, r.adviceToRemove(f), "'%s' has no effect with 'clone: true': the group leaves a node where the check fails "+
					"if it passes on another node", key)
			}
		}
		return
	}
	res.Check.Precondition, res.StartTimeout = precondition, policy.startTimeout
	if f, set := keys["service"]; set && precondition {
		r.fail(f.key, r.adviceToRemove(f), "a precondition runs before the group's resources, so it cannot check one of them")
	} else if set {
		res.Check.Services = r.readCheckedService(g, f)
	} else if !precondition {
		res.Check.Services = defaultCheckedServices(g)
	}
	f, set := keys["on_fail"]
	errsBefore := len(r.errs) + r.omittedErrs
	switch {
	case set:
		res.OnFail = r.readOnFail(f)
	case len(res.Check.Services) == 0:
		res.OnFail = state.OnFailMove
	}
	_, hasService := keys["service"]
	if res.OnFail == "" && len(res.Check.Services) == 0 && !hasService && len(g.Resources) > 0 && len(r.errs)+r.omittedErrs == errsBefore {
		r.fail(f.val, "write 'on_fail: move'", "'on_fail: restart' has nothing to restart, because group %s does not start the service that is checked", g.Name)
	}
}

// readCheckedService reads the key "service", which names a resource of g by its ID or by the part after the kind.
func (r *clusterReader) readCheckedService(g *state.GroupConfig, f field) []ids.Resource {
	candidates := slices.DeleteFunc(slices.Clone(g.Resources), state.ResourceConfig.RunsEverywhere)
	example := "the ID of a resource of the group"
	if services := defaultCheckedServices(g); len(services) > 0 {
		example += ", such as " + string(services[0])
	}
	s, ok := r.readText(f, "service", example)
	if !ok || len(g.Resources) == 0 { // In the second case, an error in the resources has been reported.
		return nil
	}
	for _, res := range candidates {
		if _, name, _ := strings.Cut(string(res.ID), ":"); slices.Contains([]string{string(res.ID), name, strings.TrimSuffix(name, ".service")}, s) {
			return []ids.Resource{res.ID}
		}
	}
	r.fail(f.val, "write "+example, "group %s does not start a resource '%s' on its active node", g.Name, clip(s))
	return nil
}

// defaultCheckedServices returns the resources that the failure of a check restarts unless it names one. These are the
// group's services, or else its primaries. Restarting an address, a file system or a pgbouncer resource would not repair a service.
func defaultCheckedServices(g *state.GroupConfig) []ids.Resource {
	var services, primaries []ids.Resource
	for _, res := range g.Resources {
		switch {
		case res.Copies == state.Promoted:
			primaries = append(primaries, res.ID)
		case res.Copies == "" && res.IP == nil && !res.IsStorage() && !res.PausesClients():
			services = append(services, res.ID)
		}
	}
	if len(services) == 0 {
		return primaries
	}
	return services
}

// riseTime returns how long the start of a resource must last at least because it is a check, or 0 if it is none.
func riseTime(res *state.ResourceConfig) time.Duration {
	if !res.IsCheck() || res.RunsEverywhere() || res.OnFail == state.OnFailIgnore {
		return 0
	}
	return time.Duration(res.Check.Rise-1) * res.Monitor
}

// startTimeOf returns how long the start of a group's resources may take according to their own settings. A check counts with
// twice its rise time, or with its probes if their timeout is longer than the default. In a parallel group, the preconditions,
// the resources and the other checks start one after the other.
func startTimeOf(g *state.GroupConfig) time.Duration {
	var before, services, after time.Duration
	for i := range g.Resources {
		res := &g.Resources[i]
		stage, d := &services, res.StartTimeout
		if res.IsCheck() && !res.RunsEverywhere() {
			if stage = &after; res.Check.Precondition {
				stage = &before
			}
			if d == 0 && res.MonitorTimeout > kinds.DefaultCheckTimeout {
				d = time.Duration(res.Check.Rise)*res.MonitorTimeout + riseTime(res) + kinds.DefaultCheckTimeout
			}
			d = max(d, 2*riseTime(res))
		}
		if g.Parallel {
			*stage = max(*stage, d)
		} else {
			*stage += d
		}
	}
	return before + services + after
}

// rejectSlowRise rejects checks that cannot pass within their start timeout.
func (r *clusterReader) rejectSlowRise(g *state.GroupConfig) {
	var total time.Duration
	for i := range g.Resources {
		res := &g.Resources[i]
		if g.Parallel {
			total = 0
		}
		own := riseTime(res)
		if total += own; own > 0 && (total >= g.StartTimeout*3/4 || res.StartTimeout > 0 && own >= res.StartTimeout*3/4) {
			r.fail(r.nodeAt["id/"+string(res.ID)], "lower 'rise' or 'interval', or raise 'start_timeout'",
				"%s needs %v for %d successful probes, which leaves too little of the start timeout of %v",
				res.ID, own, res.Check.Rise, effectiveTimeout(res.StartTimeout, g.StartTimeout))
			return
		}
	}
}
