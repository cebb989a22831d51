package sim

// diskMutants each remove a rule that keeps a disk from being mounted on two nodes (rule 4).
var diskMutants = []mutant{
	{"disks are reserved by mount point only, not by their identity", []sourceEdit{
		{"state/reserve.go", "\tcase !s.Has(ruleObjectClaims):", "	case true:"},
		{"state/check_claims.go", "\tif !old.Has(ruleObjectClaims) {", "	if true {"},
		{"core/owner_disks.go", "\t\tcase l == nil:", "\t\tcase l != nil:\nm.emit(DiskAnswer{Token: a.Token, OK: true})\nreturn true\n\t\tcase l == nil:"}}, caughtByAnyWorld},
	{"a disk is mounted before the log has assigned it to the owner", []sourceEdit{
		{"core/owner_disks.go", "\t\tcase l == nil:", "\t\tcase l != nil:\nm.emit(DiskAnswer{Token: a.Token, OK: true})\nreturn true\n\t\tcase l == nil:"}}, caughtByAnyWorld},
	{"a disk claim does not wait for the previous owner to release the disk", []sourceEdit{
		{"state/cmd_claim_disk.go", "d.Waits = c.s.Reserved().conflictingGroup(g.Name, d.Claims)", "d.Waits = \"\""},
		{"state/disks.go", "o.group != g.Name && c.ConflictsWith(o.Claim)", "false"}}, caughtByAnyWorld},
	{"a change of a group ends its claims on disks that it still uses", []sourceEdit{
		{"state/cmd_settled.go", "func(d Disk) bool { return !d.belongsTo(g.Held) }", "func(d Disk) bool { return true }"}}, caughtByAnyWorld},
	{"a group that is being stopped keeps waiting for a disk", []sourceEdit{
		{"core/owner.go", "if l == nil || l.serial != serial || l.state != localActive {", "if l == nil || l.serial != serial {"}}, caughtByCore},
	{"a start does not wait until another group has released the disk", []sourceEdit{
		{"core/owner.go", "return l.leftover || why.IsZero()", "return l.leftover || why.IsZero() || true"}}, caughtByCore},
	{"stacks: a disk is added to a running group, which does not wait for it", []sourceEdit{
		{"state/held.go", " || changesDisks(g.Held, gc.Resources) {", " {"}}, "TestStackAvailability"},
	{"stacks: groups that exchange disks wait for each other", []sourceEdit{
		{"state/held.go", "gc == nil || g.mustStopToFreeResources(gc)", "gc == nil"}}, "TestStackAvailability"},
	{"stacks: a running group waits for a disk that its node cannot stop", []sourceEdit{
		{"plan/former_owners.go", "former == nil || c.f.failedStop(former)", "true || c.f.failedStop(former)"}}, caughtByPlan},
	{"stacks: a running group that lacks a disk is not reported as down", []sourceEdit{
		{"plan/former_owners.go", "former == nil || !c.isRunning()", "true"}}, caughtByPlan},
	{"stacks: a volume on reserved disks needs fencing", []sourceEdit{
		{"state/proof.go", "case r.Disks != nil && r.Disks.Life > 0:", "case r.IsDisk() && r.Disks.Life > 0:"}}, caughtByReservedDisks},
	{"stacks: the address deadline shortens the wait for a disk", []sourceEdit{
		{"state/address_deadline.go", "list[i].IsStorage()", "list[i].Filesystem != nil"}}, caughtByReservedDisks},
	{"stacks: a volume may start before the last disk", []sourceEdit{
		{"state/reserved_disks.go", "len(taken) < max(len(disks), 1)", "len(taken) == 0"}}, caughtByState},
	{"disk keys: a disk from another group is reserved with the epoch", []sourceEdit{
		{"core/owner_disk_keys.go", "if key == 0 || m.history.wasHeldByOtherSince(l.name, d, key) {", "if key == 0 {"}}, caughtByReservedDisks},
	{"disk keys: the epoch is used although entries may have been missed", []sourceEdit{
		{"core/owner_disk_keys.go", "uint64(l.epoch) > max(m.inc.Gen, m.history.restoredAt)", "true"}}, caughtByReservedDisks},
	{"disk keys: a snapshot does not count as missed entries", []sourceEdit{
		{"core/owner_disk_keys.go", "max(m.inc.Gen, m.history.restoredAt)", "m.inc.Gen"}}, caughtByReservedDisks},
	{"disk keys: the epoch is never used, so an older version cannot adopt a mount", []sourceEdit{
		{"core/owner_disk_keys.go", "		key = l.epoch\n", ""}}, caughtByReservedDisks},
	{"disk keys: a key is not recorded for the next process", []sourceEdit{
		{"core/owner_disk_keys.go", "DiskKey{d, key})\n		m.record()\n", "DiskKey{d, key})\n"}}, caughtByReservedDisks},
	{"disk keys: the key of a disk that was given away is used again", []sourceEdit{
		{"core/owner_change.go", "		o.disks.forgetDroppedKeys(l)\n", ""}}, caughtByReservedDisks},
	{"disk keys: an upgrade changes the key of a mounted disk", []sourceEdit{
		{"core/owner_disk_keys.go", "	if keys == nil {", "	if false {"}}, caughtByReservedDisks},
	{"disk keys: an upgrade keeps the epoch for a disk that could not be mounted", []sourceEdit{
		{"core/owner_disk_keys.go", "if len(k.Disk.Claims) == 0 && g.FindAdded(k.Disk.Resource) != nil {", "if false {"}}, caughtByReservedDisks},
	{"disk keys: two file systems on one disk get different keys", []sourceEdit{
		{"core/owner_disk_keys.go", "return hasName(k.Disk, c.What) }", "return false }"}}, caughtByCore},
}
