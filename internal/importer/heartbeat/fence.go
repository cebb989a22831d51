package heartbeat

import (
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/importer/internal/words"
)

// bmcDevice is a BMC defined by a stonith_host line.
type bmcDevice struct {
	node string // host name as written on the line
	convert.BMC
	line int
}

// parseStonith parses a stonith or stonith_host directive.
func (im *importer) parseStonith(line int, key string, args *words.List) {
	first := 1 // index of the first parameter, which follows the type
	if key == "stonith_host" {
		if first = 2; args.Len() < 2 {
			im.Fail("ha.cf", line, "write 'stonith_host * external/ipmi node1 10.20.30.101 ...'",
				"stonith_host requires a host and a type")
			return
		}
		if from := args.Take(0); from != "*" {
			im.NoteDropped("ha.cf", line, "", "stonith_host %s: every picket node must be able to use every fence device", printable(from))
		}
	}
	kind := args.Take(first - 1)
	isIPMI := kind == "external/ipmi" || kind == "ipmilan"
	if !isIPMI || key == "stonith" {
		args.TakeFrom(first) // the findings below cover the whole device
	}
	if why := convert.SelfService[kind]; why != "" {
		im.NoteUnsafe("ha.cf", line, "configure a BMC ('ipmitool: ...'), a watchdog, or both for the node",
			"the STONITH type %s %s", kind, why)
		return
	}
	if kind == "meatware" {
		im.NoteMapped("ha.cf", line, "",
			"meatware (manual confirmation) needs no fence device in picket: run 'picket fence confirm NODE' when no "+
				"device can confirm that a node is down")
		return
	}
	im.cf.stonithCount++
	switch {
	case key == "stonith" && isIPMI:
		im.NoteLost("ha.cf", line,
			"add each device to its node as 'fence: [{ipmitool: -I lanplus -H ... -U ... -f /etc/picket/NODE.bmc}]'",
			"stonith %s was not imported, because the importer does not read that parameter file", kind+" "+printable(args.Peek(first)))
	case !isIPMI:
		im.NoteLost("ha.cf", line, convert.StonithRemedy(kind),
			"%s %s was not imported, because picket does not run Heartbeat's STONITH plugins", key, printable(kind))
	default:
		im.parseBMC(line, kind, args)
	}
}

// parseBMC parses the parameters of one BMC. The password is never copied. The order of the parameters depends
// on the type:
//
//	external/ipmi  node, address, login, password, interface
//	ipmilan        node, address, port, auth, privilege, login, password, method
func (im *importer) parseBMC(line int, kind string, args *words.List) {
	const first = 2 // after the host and the type
	take := func(i int) string { return args.Take(first + i) }
	// reportDifference reports a parameter for which picket uses a different value. The value is shown only if
	// it is a known one, because a misplaced password could be in its position.
	reportDifference := func(i int, name, same, known, why string) {
		switch v := strings.ToLower(take(i)); {
		case v == "" || slices.Contains(strings.Fields(same), v):
		case slices.Contains(strings.Fields(known), v):
			im.NoteDropped("ha.cf", line, "", "the %s %s of the BMC of %s: %s", name, v, printable(take(0)), why)
		default:
			im.NoteDropped("ha.cf", line, reviewRemedy, "the BMC of %s has an unrecognized %s", printable(take(0)), name)
		}
	}
	const lanplus = "picket always uses IPMI 2.0 (lanplus)"
	f := bmcDevice{line: line}
	need := map[string]int{"external/ipmi": 4, "ipmilan": 7}[kind]
	if n := args.Len() - first; n < need {
		im.Fail("ha.cf", line, "", "%s has %d parameters, but requires %d", kind, n, need)
		return
	}
	f.node, f.Host, f.User = take(0), take(1), take(2)
	take(need - 1) // the password, which audit reports
	if kind == "external/ipmi" {
		reportDifference(4, "interface", "lanplus", "lan open", lanplus)
	} else {
		port, err := strconv.ParseUint(take(2), 10, 16)
		if err != nil || port == 0 {
			im.Fail("ha.cf", line, "the parameters are, in order: node, address, port, auth, privilege, login, password",
				"the ipmilan port is not a number from 1 to 65535")
			return
		}
		f.Port, f.User = int(port), take(5)
		if strings.HasPrefix(strings.ToLower(take(4)), "admin") {
			f.Privilege = "ADMINISTRATOR"
		}
		reportDifference(3, "authentication type", "", "none straight md2 md5", lanplus)
		reportDifference(4, "privilege level", "admin administrator operator", "user callback", "picket logs in as OPERATOR")
		reportDifference(7, "reset method", "", "reset power_cycle", "picket powers the node off, verifies that, and powers it on again")
	}
	im.cf.passwordLine = line
	if !f.IsSafeUnquoted() {
		im.NoteLost("ha.cf", line,
			"add the fence device manually: 'ipmitool: -I lanplus -H ... -U ... -f /etc/picket/NODE.bmc'",
			"this BMC was not imported, because its address or user name contains unsupported characters")
		return
	}
	im.cf.bmcs = append(im.cf.bmcs, f)
}

// assignBMCs assigns each BMC to its node. It runs after all of ha.cf is parsed, because a 'node' line may
// follow the stonith_host line that refers to it.
func (im *importer) assignBMCs() {
	for _, f := range im.cf.bmcs {
		n := im.findNode(f.node)
		if n == nil {
			im.NoteTodo("ha.cf", f.line, "correct the node name",
				"the BMC at %s belongs to %s, which does not appear in any 'node' line", printable(f.Host), printable(f.node))
			continue
		}
		n.bmcs = append(n.bmcs, f)
	}
}
