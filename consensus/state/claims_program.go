package state

import (
	"net/netip"
	"path"
	"slices"
	"strings"
)

// scriptClaims are what a script says that it uses: one of init's is the unit that systemd makes of it, and
// Heartbeat's own take their address, device or volume group as their first argument.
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

// filesystemAgent is the agent, and the script of Heartbeat, that mounts a file system.
const filesystemAgent = "Filesystem"

// param is the value of a parameter, "" where it is not given.
func (o *OCFResource) param(name string) string {
	if i := slices.IndexFunc(o.Params, func(p Param) bool { return p.Name == name }); i >= 0 {
		return o.Params[i].Value
	}
	return ""
}

// dataDirParams are parameters of agents that name the directory of a program's data.
var dataDirParams = []string{"datadir", "data_dir", "pgdata", "dbpath", "db_path"}

// agentClaims are what the parameters of an OCF agent say that it uses. Those of agents that are not known here count
// where they name a device or the directory of a database.
func agentClaims(o *OCFResource) []Claim {
	var out []Claim
	for _, p := range o.Params {
		switch v := p.Value; {
		case v == "":
		case o.Agent == filesystemAgent && p.Name == "device":
			out = append(out, mountSourceClaims(v, isReadOnly(o.param("options")))...)
		case strings.HasPrefix(o.Agent, "IP") && (p.Name == "ip" || p.Name == "ipv6addr"):
			out = append(out, addressClaims(v)...)
		case p.Name == "vgname" || p.Name == "volgrpname": // of one group two volumes may be activated on two nodes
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

// addressClaims reads an address as agents take it, with or without a prefix length and more behind it.
func addressClaims(s string) []Claim {
	s, _, _ = strings.Cut(s, "/")
	a, err := netip.ParseAddr(strings.TrimSpace(s))
	if err != nil {
		return nil
	}
	return []Claim{{What: addressPrefix + a.Unmap().String()}}
}

// diskNamePrefixes begin the names of disks directly below /dev, and diskDirs are directories of nothing but disks.
var (
	diskNamePrefixes = []string{
		"bcache", "dasd", "dm-", "drbd", "hd", "loop", "md", "mmcblk", "nbd", "nvme", "pmem", "rbd", "sd", "vd", "xvd",
		"zd",
	}
	diskDirs = []string{"block", "disk", "drbd", "mapper", "md", "rbd", "zvol"}
)

// isDiskName reports whether a path below /dev is that of a disk or a volume, and not of a terminal, a watchdog or the
// like.
func isDiskName(name string) bool {
	dir, rest, inside := strings.Cut(name, "/")
	if !inside {
		return slices.ContainsFunc(diskNamePrefixes, func(k string) bool { return strings.HasPrefix(name, k) })
	}
	return slices.Contains(diskDirs, dir) || !slices.Contains(nonLVMDirs, dir) && !strings.Contains(rest, "/")
}

// deviceClaimsInText are the disks that a text names, with blanks between them.
func deviceClaimsInText(text string) []Claim {
	var out []Claim
	for _, w := range strings.Fields(text) {
		if name, ok := strings.CutPrefix(path.Clean(w), "/dev/"); ok && isDiskName(name) {
			out = append(out, deviceClaims(w)...)
		}
	}
	return out
}
