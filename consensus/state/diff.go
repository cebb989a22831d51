package state

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// maxListed is how many resources one sentence lists.
const maxListed = 6

// JoinResources names resources in a sentence, in their order; more than six are counted.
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

// resourceDiffs says how a list of resources differs from an older one, resource by resource: what goes, what is new, what changes and in
// which keys. Empty where nothing differs.
func resourceDiffs(old, list []ResourceConfig) string {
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

// changedKeys names what differs between two resources of one id, in the words of the log's encoding, which are those of the cluster file
// with few exceptions. The parameters of a kind stand for themselves.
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

// flattenResource is a resource as one mapping of keys to values: those of its kind beside its own.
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
		inner, _ = inner["options"].(map[string]any)
	}
	for k, v := range inner {
		out[k] = v
	}
	return out
}
