package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources/internal/blockdev"
)

var errNoSystemID = errors.New("the volume group has a system ID, but this node has none: set system_id_source in lvm.conf")

// readSystemID returns this node's system ID (lvmsystemid(7)).
func readSystemID(ctx context.Context) (string, error) {
	out, err := blockdev.RunLVM(ctx, "", "systemid")
	_, id, _ := strings.Cut(out, ":")
	id = strings.TrimSpace(id)
	if err == nil && !namePattern.MatchString(id) {
		err = errNoSystemID
	}
	return id, err
}

// readAutoactivationList returns the line of lvm.conf that limits the activation at boot, or "" if there is none.
func readAutoactivationList(ctx context.Context) string {
	out, _ := blockdev.RunLVM(ctx, "", "config", "--mergedconfig", "activation/auto_activation_volume_list") // It fails if the list is not set.
	return out
}

// mayAutoactivate reports whether the result of readAutoactivationList admits volumes of the named group.
func mayAutoactivate(list, group string) bool {
	return list == "" || strings.Contains(list, `"`+group+`"`) || strings.Contains(list, `"`+group+`/`)
}

// metadata describes a volume group as it is recorded on its disks.
type metadata struct {
	segments        []segment
	devices         []string // the physical volumes that hold a segment
	partial, shared bool
	systemID        string
	autoactivation  string
}

// segment is a part of a logical volume. layout is a segment type of lvs(8).
type segment struct{ volume, layout string }

// Two values of metadata.autoactivation. The property exists since LVM 2.03.12.
const (
	autoactivationOn          = "1"
	autoactivationUnsupported = ""
)

// readMetadata reads a volume group without locking or repairing it, which is safe on a node that does not own it.
func readMetadata(ctx context.Context, name, settings string) (metadata, error) {
	report := func(more string) (string, error) {
		return blockdev.RunLVM(ctx, `report/compact_output=0 report/list_item_separator="," `+settings, "lvs", "--all", "--foreign", "--shared", "--readonly",
			"--reportformat", "basic", "--noheadings", "--binary", "--separator", "|",
			"--options", "lv_name,lv_attr,segtype,devices,vg_attr,vg_systemid"+more, name)
	}
	text, err := report(",vg_autoactivation")
	if err != nil && ctx.Err() == nil {
		text, err = report("")
	}
	if err != nil {
		return metadata{}, err
	}
	return parseMetadata(text)
}

// parseMetadata parses the report of readMetadata, which has a line for each segment.
func parseMetadata(text string) (meta metadata, _ error) {
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line)+"|", "|")
		if len(f) < 7 || f[1] == "" || len(f[4]) < 6 || f[5] != "" && !namePattern.MatchString(f[5]) {
			return metadata{}, fmt.Errorf("lvs printed a line that picket does not understand: %.200q", line)
		}
		s, volumeType, groupAttr := segment{volume: f[0], layout: f[2]}, f[1][0], f[4]
		meta.segments = append(meta.segments, s)
		if volumeType == 's' || volumeType == 'S' { // For a snapshot, LVM lists the segments of the volume that stores its changes.
			meta.segments = append(meta.segments, segment{s.volume, "snapshot"})
		}
		for extent := range strings.SplitSeq(f[3], ",") { // Each is DEVICE(N), or names an internal volume, which has its own line.
			path, _, _ := strings.Cut(extent, "(")
			if strings.HasPrefix(path, "/") && !slices.Contains(meta.devices, path) {
				meta.devices = append(meta.devices, path)
			}
		}
		meta.partial, meta.shared, meta.systemID, meta.autoactivation = groupAttr[3] == 'p', groupAttr[5] != '-', f[5], f[6]
	}
	if len(meta.segments) == 0 {
		return metadata{}, errors.New("the volume group has no logical volumes: create one with lvcreate")
	}
	return meta, nil
}
