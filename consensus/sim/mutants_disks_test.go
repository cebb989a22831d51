package sim

// diskMutants each remove a rule that keeps a disk from being mounted on two nodes (rule 4).
var diskMutants = []mutant{
	{"disks are reserved by mount point only, not by their identity", []sourceEdit{
		{"state/reserve.go", "\tcase !s.FormatEnabled(7):", "	case true:"},
		{"state/check_claims.go", "\tif !old.FormatEnabled(7) {", "	if true {"},
		{"core/owner_disks.go", "\t\tcase !m.st.FormatEnabled(7):", "		case true:"}}, 64, ""},
	{"a disk is mounted before the log has assigned it to the owner", []sourceEdit{
		{"core/owner_disks.go", "\t\tcase !m.st.FormatEnabled(7):", "		case true:"}}, 64, ""},
	{"a disk claim does not wait for the previous owner to release the disk", []sourceEdit{
		{"state/cmd_claim_disk.go", "d.Waits = c.s.Reserved().conflictingGroup(g.Name, d.Claims)", "d.Waits = \"\""},
		{"state/disks.go", "o.group != g.Name && c.ConflictsWith(o.Claim)", "false"}}, 64, ""},
	{"a change of a group ends its claims on disks that it still uses", []sourceEdit{
		{"state/cmd_settled.go", "func(d Disk) bool { return !d.belongsTo(g.Held) }", "func(d Disk) bool { return true }"}}, 64, ""},
	{"a group that is being stopped keeps waiting for a disk", []sourceEdit{
		{"core/owner.go", "	if l == nil || l.serial != serial || l.state != localActive ||", "	if l == nil || l.serial != serial ||"}}, 0, caughtByCore},
	{"a start does not wait until another group has released the disk", []sourceEdit{
		{"core/owner.go", "return l.leftover || why.IsZero()", "return l.leftover || why.IsZero() || true"}}, 0, caughtByCore},
}
