package state

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// scriptClaims returns the claims of a script resource. An init script claims the unit that systemd generates
// for it. Heartbeat's own scripts take their address, device or volume group as the first argument. Other
// scripts claim the disks named in their arguments.
func scriptClaims(s *ScriptResource) []Claim {
	name := path.Base(s.Path)
	switch {
	case path.Base(path.Dir(s.Path)) == "init.d":
		return []Claim{{What: unitPrefix + strings.TrimSuffix(name, ".sh") + ".service"}}
	case len(s.Args) == 0:
		return nil
	}
	switch name {
	case "IPaddr", "IPaddr2", "IPv6addr":
		return addressClaims(s.Args[0])
	case filesystemAgent:
		return mountSourceClaims(s.Args[0], len(s.Args) > 3 && isReadOnly(s.Args[3]))
	case "LVM":
		return []Claim{{What: volumeGroupPrefix + path.Base(s.Args[0])}}
	case "drbddisk", "drbdupper":
		return []Claim{{What: drbdPrefix + s.Args[0]}}
	}
	var out []Claim
	for _, a := range s.Args {
		out = append(out, deviceClaimsInText(a)...)
	}
	return out
}

// filesystemAgent is the name of both the OCF agent and the Heartbeat script that mount a file system.
const filesystemAgent = "Filesystem"

// param returns the value of the named parameter, or "" if it is not set.
func (o *OCFResource) param(name string) string {
	if i := slices.IndexFunc(o.Params, func(p Param) bool { return p.Name == name }); i >= 0 {
		return o.Params[i].Value
	}
	return ""
}

// dataDirParams lists the agent parameters that name a program's data directory.
var dataDirParams = []string{"datadir", "data_dir", "pgdata", "dbpath", "db_path"}

// agentClaims returns the claims that the parameters of an OCF agent imply. The parameters of an unknown agent
// yield a claim if they name a disk or a database directory.
func agentClaims(o *OCFResource) []Claim {
	var out []Claim
	for _, p := range o.Params {
		switch v := p.Value; {
		case v == "":
		case o.Agent == filesystemAgent && p.Name == "device":
			out = append(out, mountSourceClaims(v, isReadOnly(o.param("options")))...)
		case strings.HasPrefix(o.Agent, "IP") && (p.Name == "ip" || p.Name == "ipv6addr"):
			out = append(out, addressClaims(v)...)
		case p.Name == "vgname" || p.Name == "volgrpname": // Two volumes of one volume group may be active on different nodes.
			lv := o.param("lvname")
			if out = append(out, Claim{What: volumeGroupPrefix + v, Shared: lv != ""}); lv != "" {
				out = append(out, Claim{What: devicePrefix + logicalVolumePath(v, lv)})
			}
		case p.Name == "drbd_resource":
			out = append(out, Claim{What: drbdPrefix + v})
		case slices.Contains(dataDirParams, p.Name) && strings.HasPrefix(v, "/"):
			out = append(out, Claim{What: directoryPrefix + path.Clean(v)})
		default:
			out = append(out, deviceClaimsInText(v)...)
		}
	}
	return out
}

// addressClaims returns the claim for an IP address in agent syntax, in which a slash, a prefix length and
// further fields may follow.
func addressClaims(s string) []Claim {
	s, _, _ = strings.Cut(s, "/")
	a, err := netip.ParseAddr(strings.TrimSpace(s))
	if err != nil {
		return nil
	}
	return []Claim{{What: addressPrefix + a.Unmap().String()}}
}

// diskNamePrefixes lists the prefixes of disk names directly below /dev. diskDirs lists the subdirectories of
// /dev that contain only disks.
var (
	diskNamePrefixes = []string{
		"bcache", "dasd", "dm-", "drbd", "hd", "loop", "md", "mmcblk", "nbd", "nvme", "pmem", "rbd", "sd", "vd", "xvd",
		"zd",
	}
	diskDirs = []string{"block", "disk", "drbd", "mapper", "md", "rbd", "zvol"}
)

// isDiskName reports whether a path relative to /dev names a disk or a volume, as opposed to a terminal, a
// watchdog or another device.
func isDiskName(name string) bool {
	dir, rest, inside := strings.Cut(name, "/")
	if !inside {
		return slices.ContainsFunc(diskNamePrefixes, func(k string) bool { return strings.HasPrefix(name, k) })
	}
	return slices.Contains(diskDirs, dir) || !slices.Contains(nonLVMDirs, dir) && !strings.Contains(rest, "/")
}

// deviceClaimsInText returns the claims for all disk paths among the space-separated words of text.
func deviceClaimsInText(text string) []Claim {
	var out []Claim
	for _, w := range strings.Fields(text) {
		if name, ok := strings.CutPrefix(path.Clean(w), "/dev/"); ok && isDiskName(name) {
			out = append(out, deviceClaims(w)...)
		}
	}
	return out
}
