package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxListed is the number of items to which joinLimited shortens a long list.
const maxListed = 6

// JoinResources returns the IDs of the resources, in order and separated by commas. If there are more than
// seven, it lists the first six and counts the rest.
func JoinResources(list []ResourceConfig) string {
	var out []string
	for _, r := range list {
		out = append(out, string(r.ID))
	}
	return joinLimited(out)
}

func joinLimited(parts []string) string {
	if more := len(parts) - maxListed; more > 1 {
		parts = append(slices.Clone(parts[:maxListed]), fmt.Sprintf("%d more", more))
	}
	return strings.Join(parts, ", ")
}

// describeResourceChanges describes how list differs from old: which resources were removed, added or reordered, and
// which keys changed. It returns "" if the lists are equal.
func describeResourceChanges(old, list []ResourceConfig) string {
	var out []string
	var was, is []ids.Resource
	for _, r := range old {
		if findResource(list, r.ID) == nil {
			out = append(out, string(r.ID)+" is removed")
		} else {
			was = append(was, r.ID)
		}
	}
	for i := range list {
		r := &list[i]
		switch o := findResource(old, r.ID); {
		case o == nil:
			out = append(out, string(r.ID)+" is new")
			continue
		case !reflect.DeepEqual(o, r):
			out = append(out, fmt.Sprintf("%s changes (%s)", r.ID, strings.Join(changedKeys(*o, *r), ", ")))
		}
		is = append(is, r.ID)
	}
	if !slices.Equal(was, is) {
		out = append(out, "the order of the resources changes")
	}
	return joinLimited(out)
}

// changedKeys returns the sorted keys that differ between two versions of a resource. They are the JSON keys of
// the log encoding, which match the keys of the cluster file with few exceptions. Type-specific parameters have
// no prefix.
func changedKeys(a, b ResourceConfig) []string {
	x, y := flattenResource(a), flattenResource(b)
	var out []string
	for k := range x {
		if !reflect.DeepEqual(x[k], y[k]) {
			out = append(out, k)
		}
	}
	for k := range y {
		if _, ok := x[k]; !ok {
			out = append(out, k)
		}
	}
	slices.Sort(out)
	return out
}

// flattenResource returns the common and the type-specific fields of a resource in a single map.
func flattenResource(r ResourceConfig) map[string]any {
	out := map[string]any{}
	raw, err := json.Marshal(r)
	if err != nil || json.Unmarshal(raw, &out) != nil {
		return nil
	}
	kind := r.Kind()
	if r.Other != nil {
		kind = "other"
	}
	inner, _ := out[kind].(map[string]any)
	delete(out, kind)
	if r.Other != nil {
		settings, _ := inner["settings"].(map[string]any)
		maps.Copy(out, settings)
		inner, _ = inner["options"].(map[string]any)
	}
	check, _ := out["check"].(map[string]any)
	delete(out, "check")
	maps.Copy(out, check)
	maps.Copy(out, inner)
	return out
}
