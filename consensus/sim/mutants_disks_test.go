package sim

// What keeps one disk from two nodes (consensus/DESIGN.md, rule 4), each taken out.
var diskMutants = []mutant{
	{"a disk is reserved by nothing but its mount point", []change{
		{"state/reserve.go", "\tcase !s.FormatEnabled(7):", "	case true:"},
		{"state/check_claims.go", "\tif !old.FormatEnabled(7) {", "	if true {"},
		{"core/owner_disks.go", "\t\tcase !m.st.FormatEnabled(7):", "		case true:"}}, 64, ""},
	{"a disk is mounted without the log's word", []change{
		{"core/owner_disks.go", "\t\tcase !m.st.FormatEnabled(7):", "		case true:"}}, 64, ""},
	{"a disk is taken from an owner that has not given it back", []change{
		{"state/cmd_claim_disk.go", "d.Waits = c.s.Reserved().conflictingGroup(g.Name, d.Claims)", "d.Waits = \"\""},
		{"state/disks.go", "o.group != g.Name && c.ConflictsWith(o.Claim)", "false"}}, 64, ""},
	{"a claim ends with the change of a group, and not with its stop", []change{
		{"state/cmd_settled.go", "func(d Disk) bool { return !d.belongsTo(g.Held) }", "func(d Disk) bool { return true }"}}, 64, ""},
	{"a group that is to stop waits for a disk", []change{
		{"core/owner.go", "	if l == nil || l.serial != serial || l.state != localActive ||", "	if l == nil || l.serial != serial ||"}}, 0, "core"},
	{"a group is begun while another one has its disk", []change{
		{"core/owner.go", "return l.leftover || why.IsZero()", "return l.leftover || why.IsZero() || true"}}, 0, "core"},
}
