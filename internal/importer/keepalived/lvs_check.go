package keepalived

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// The checkers of LVS decide which real servers receive traffic, not which node has the virtual IP, so they are
// normally not imported. The exception is a real server whose failure stops the node's own keepalived.

// auditLVSNotify handles the notify programs with which a node stops its own keepalived when a real server,
// usually the node itself, is down. Under keepalived, that moved the virtual IPs.
func (im *importer) auditLVSNotify(n *node, virtual *entry) {
	servers := virtual.children("real_server")
	for _, r := range append(servers, virtual) {
		for _, e := range slices.Concat(r.children("notify_down"), r.children("quorum_down")) {
			all, unread := n.source.expandScripts(entryCommand(e, true))
			how, program := "stops", printable(programName(entryCommand(e, true)))
			if !slices.ContainsFunc(all, shellCommand.stopsKeepalived) {
				if how = "may stop"; len(unread) == 0 || len(servers) != 1 {
					continue
				}
			}
			server := r
			if len(servers) == 1 {
				server = servers[0]
			}
			keys, exact := convertLVSChecker(virtual, server)
			if exact && how == "stops" && len(servers) == 1 && im.addLVSCheck(virtual.arg(1), keys) {
				im.noteTodo(e.at, "remove "+e.key()+" from keepalived.conf", "%s %s stopped keepalived when the local real server was down; "+
					"the server's checker becomes a precondition of the group instead", e.key(), program)
				continue
			}
			fix := "remove the virtual server and keepalived.service, and"
			if len(servers) > 1 {
				fix = "remove " + e.key() + " and keep the virtual server, which continues with the other real " +
					"servers; if the virtual IPs should move anyway,"
			}
			im.noteLost(e.at, fix+" add a check of the node's own service to the group (docs/how-to/health-checks.md): 'checks: ["+
				convert.YAMLFlowMap(keys...)+"]'",
				"%s %s %s keepalived to move the virtual IPs away from a node whose service is down, but under picket "+
					"that does not move them", e.key(), program, how)
		}
	}
}

// addLVSCheck adds a check to the group that has the virtual IP, and reports whether that group now has the check.
func (im *importer) addLVSCheck(vip string, keys []convert.Pair) bool {
	i := slices.IndexFunc(im.groups, func(g *group) bool { return g.hasAddress(vip) })
	if i < 0 {
		return false
	}
	g, text := im.groups[i], convert.YAMLFlowMap(keys...)
	if slices.Contains(g.lvsChecks, text) { // The file of another node has the same checker.
		return true
	}
	if len(g.checks) == maxGroupChecks {
		return false
	}
	g.lvsChecks = append(g.lvsChecks, text)
	g.checks = append(g.checks, convert.Resource{Keys: append(keys, convert.Pair{Key: "name", Value: g.reserveCheckName("real-server")})})
	return true
}

var (
	urlPath     = lazyregexp.New(`^/[\w/.~-]{0,200}$`)
	statusCodes = lazyregexp.New(`^[1-5]\d\d(-[1-5]\d\d)?$`)
)

// convertLVSChecker returns the keys of a precondition that tests the service of a real server on the local machine.
// exact is set if the real server is a loopback address, and the precondition tests the same as its checker.
func convertLVSChecker(virtual, server *entry) (keys []convert.Pair, exact bool) {
	checker := &entry{}
	checkers := slices.DeleteFunc(slices.Clone(server.block), func(e *entry) bool { return !e.hasBlock })
	if len(checkers) > 0 {
		checker = checkers[0]
	}
	setting := func(keyword string, blocks ...*entry) string { // The innermost block takes precedence.
		for _, b := range append(blocks, checker, server, virtual) {
			if list := b.children(keyword); len(list) > 0 {
				return list[len(list)-1].arg(1)
			}
		}
		return ""
	}
	host, port := "127.0.0.1", cmp.Or(setting("connect_port"), server.arg(2), virtual.arg(2))
	a, err := netip.ParseAddr(cmp.Or(setting("connect_ip"), server.arg(1)))
	if exact = err == nil && a.IsLoopback() && a.Zone() == "" && len(checkers) == 1; exact {
		host = a.String()
	}
	if !isEndpoint(host, port) {
		port, exact = "80", false
	}
	address := joinEndpoint(host, port)
	keys = []convert.Pair{{Key: "tcp", Value: address}}
	if urls := checker.children("url"); len(urls) == 1 && (checker.key() == "HTTP_GET" || checker.key() == "SSL_GET") {
		if request := convertLVSURL(urls[0], checker.key() == "SSL_GET", address, setting("virtualhost", urls[0])); request != nil {
			keys = request
		}
	}
	exact = exact && (keys[0].Key == "http" || checker.key() == "TCP_CHECK")
	keys = append(keys, convert.Pair{Key: "precondition", Value: "true"})
	for _, k := range [][2]string{{"delay_loop", "interval"}, {"connect_timeout", "timeout"}} {
		if d, ok := parseSeconds(setting(k[0])); ok && d > 0 {
			keys = append(keys, convert.Pair{Key: k[1], Value: display.Duration(min(normalizeInterval(d), maxCheckTimeout))})
		}
	}
	if retries, err := strconv.ParseUint(cmp.Or(setting("retry"), setting("nb_get_retry")), 10, 8); err == nil {
		keys = append(keys, convert.Pair{Key: "fall", Value: strconv.FormatUint(retries+1, 10)})
	}
	return keys, exact
}

// convertLVSURL returns the keys of an HTTP check for the url block of a checker, or nil if it tests something that such a
// check cannot, such as a digest.
func convertLVSURL(url *entry, secure bool, address, virtualHost string) []convert.Pair {
	path, status := "/", []string{"200-299"}
	for _, e := range url.block {
		switch e.key() {
		case "path":
			path = e.arg(1)
		case "status_code":
			status = e.words[1:]
		case "virtualhost":
		default:
			return nil
		}
	}
	isInvalid := func(s string) bool {
		low, high, isRange := strings.Cut(s, "-")
		return !statusCodes.MatchString(s) || isRange && low > high
	}
	if !urlPath.MatchString(path) || len(status) == 0 || len(status) > 8 || slices.ContainsFunc(status, isInvalid) ||
		virtualHost != "" && !hostName.MatchString(virtualHost) {
		return nil
	}
	keys := []convert.Pair{{Key: "http", Value: "http://" + address + path}, convert.ListPair("status", status)}
	if secure { // keepalived does not verify the certificate either.
		keys[0].Value = "https://" + address + path
		keys = append(keys, convert.Pair{Key: "insecure", Value: "true"})
	}
	if virtualHost != "" {
		keys = append(keys, convert.Pair{Key: "headers", Value: convert.YAMLFlowMap(textPair("Host", virtualHost)), YAML: true})
	}
	return keys
}
