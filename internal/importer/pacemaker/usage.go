package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file guarantees that nothing in the source is ignored silently. Every attribute and every nvpair starts out
// unused, and get leaves it so. Code that translates a value calls take or takeIf; code that cannot translate it exactly
// calls approximate or drop. reportUnused reports whatever is left, so forgetting a setting costs a line in the report.

// usage records what the importer did with one attribute or nvpair. All copies of a nameValue share it.
type usage struct {
	name, value string // as written in the source
	line        int
	owner       *elem
	used        bool
	rejected    bool // the importer knows the setting, but not this value
}

// sensitiveName matches the names of settings whose values stay out of the report. It is broader than
// known.Secret, because withholding a harmless value costs little here.
var sensitiveName = lazyregexp.New(`(?i)pass|pwd|secret|token|key|community|credential|script|_kg$`)

// String returns NAME=VALUE, or only the name if the value may be a secret.
func (u *usage) String() string {
	if sensitiveName.MatchString(u.name) || containsSecret(u.value) {
		return printable(u.name)
	}
	return printable(u.name) + "=" + printable(u.value)
}

// newTrackedSetting returns a setting of an element that is reported unless something uses it.
func (im *importer) newTrackedSetting(in *elem, name, value string, line int) nameValue {
	u := &usage{name: name, value: value, line: line, owner: in}
	im.usages = append(im.usages, u)
	return nameValue{name: name, value: value, line: line, usage: u}
}

// Attributes that identify or describe an element without configuring anything.
var (
	labelAttrs    = []string{"id", "id-ref", "description"}
	cibStampAttrs = strings.Fields(`epoch admin-epoch num-updates validate-with crm-feature-set cib-last-written update-origin
		update-client update-user have-quorum dc-uuid generated ccm-transition num-peers cib-feature-revision ignore-dtd`)
)

// trackTree starts tracking all attributes of an element and of its descendants.
func (im *importer) trackTree(e *elem) {
	for i, a := range e.attrs {
		e.attrs[i] = im.newTrackedSetting(e, a.name, a.value, a.line)
		e.attrs[i].usage.used = slices.Contains(labelAttrs, a.name) || slices.Contains(wrappers, e.name) ||
			e.name == "cib" && slices.Contains(cibStampAttrs, strings.ReplaceAll(a.name, "_", "-"))
	}
	for _, k := range e.children {
		k.parent = e
		im.trackTree(k)
	}
}

// take is like get, and records that the value was translated.
func (p pairs) take(names ...string) string {
	return p.takeIf(func(string) bool { return true }, names...)
}

// takeIf is like get, and records that the value was translated if supported accepts it.
func (p pairs) takeIf(supported func(string) bool, names ...string) string {
	for _, x := range p.effective(names...) {
		ok := supported(x.value)
		x.usage.used, x.usage.rejected = x.usage.used || ok, !ok
	}
	return p.get(names...)
}

// effective returns the setting whose value get returns, with its exact duplicates.
func (p pairs) effective(names ...string) (out pairs) {
	value := p.get(names...)
	for _, x := range p {
		if x.value == value && value != "" && slices.Contains(names, x.name) {
			out = append(out, x)
		}
	}
	return out
}

// renamed returns the effective setting under another name.
func (p pairs) renamed(from, to string) pairs {
	out := p.effective(from)
	for i := range out {
		out[i].name = to
	}
	return out
}

// unused returns the settings that nothing has used yet.
func (p pairs) unused() pairs {
	return slices.DeleteFunc(slices.Clone(p), func(x nameValue) bool { return x.usage.used })
}

// markUsed records that the settings were translated, or that the caller has reported them.
func (p pairs) markUsed() {
	for _, x := range p {
		x.usage.used = true
	}
}

// oneOf returns a predicate that accepts the given values in any case.
func oneOf(values ...string) func(string) bool {
	return func(s string) bool { return slices.Contains(values, strings.ToLower(s)) }
}

var (
	isFalse    = oneOf("false", "off", "no", "n", "0")
	isInfinity = oneOf("inf", "+inf", "-inf", "infinity", "+infinity", "-infinity")
)

func isScore(s string) bool { return isInteger(s) || isInfinity(s) }

func isBoolean(s string) bool { return isTrue(s) || isFalse(s) }

func isInteger(s string) bool {
	_, err := strconv.Atoi(s)
	return err == nil
}

func isDuration(s string) bool {
	_, ok := parseDuration(s)
	return ok
}

// takeChildren returns the child elements that have one of the names, and records that they were read.
func (e *elem) takeChildren(names ...string) (out []*elem) {
	for _, k := range e.children {
		if slices.Contains(names, k.name) {
			k.read, out = true, append(out, k)
		}
	}
	return out
}

// markReported records that a finding covers the element as a whole, so that its contents need none.
func (e *elem) markReported() { e.discarded = true }

func (e *elem) isDiscarded() bool { return e != nil && (e.discarded || e.parent.isDiscarded()) }

// note records that part of an element was approximated or dropped. Notes with the same reason share findings.
type note struct {
	grade     convert.Grade
	owner     *elem
	line      int
	what, why string
}

// reportApproximated reports settings that were translated inexactly.
func (im *importer) reportApproximated(list pairs, why string) {
	im.noteSettings(convert.Mapped, list, why)
}

// reportUnusedAsDropped reports the settings in list that are still unused.
func (im *importer) reportUnusedAsDropped(list pairs, why string) {
	im.noteSettings(convert.Dropped, list.unused(), why)
}

func (im *importer) noteSettings(grade convert.Grade, list pairs, why string) {
	list.markUsed()
	for _, p := range list {
		im.notes = append(im.notes, note{grade, p.usage.owner, p.line, p.usage.String(), why})
	}
}

// reasonNoEquivalent is the reason given for a setting that no part of the importer used.
const reasonNoEquivalent = "picket has no equivalent, or the setting has no effect here"

// reportUnused reports every element and every setting that was neither translated nor reported, and then all notes.
func (im *importer) reportUnused(root *elem) {
	im.reportUnread(root)
	for _, u := range im.usages {
		why := reasonNoEquivalent
		if u.rejected {
			why = "the importer does not support this value here; check that the cluster configuration does what you intend"
		}
		if !u.used {
			im.notes = append(im.notes, note{convert.Dropped, u.owner, u.line, u.String(), why})
		}
	}
	im.reportNotes()
}

func (im *importer) reportUnread(e *elem) {
	for _, k := range e.children {
		switch {
		case k.discarded:
		case k.read:
			im.reportUnread(k)
		default:
			im.reportUnknownElement(k)
		}
	}
}

// reportNotes makes one finding for all owners that have the same settings for the same reason.
func (im *importer) reportNotes() {
	type subject struct {
		grade     convert.Grade
		why, text string
	}
	type entry struct {
		subject
		line  int
		items []string
	}
	// merge combines the entries that have the same subject.
	merge := func(all []entry) (out []entry) {
		index := map[subject]int{}
		for _, e := range all {
			if i, ok := index[e.subject]; ok {
				out[i].items = append(out[i].items, e.items...)
			} else {
				index[e.subject], out = len(out), append(out, e)
			}
		}
		return out
	}
	list := func(items []string) string {
		return display.And(slices.Compact(slices.Sorted(slices.Values(items))))
	}
	var byOwner, bySettings []entry
	slices.SortStableFunc(im.notes, func(a, b note) int { return a.line - b.line })
	for _, n := range im.notes {
		if !n.owner.isDiscarded() {
			byOwner = append(byOwner, entry{subject{n.grade, n.why, im.ownerName(n.owner)}, n.line, []string{n.what}})
		}
	}
	for _, e := range merge(byOwner) {
		bySettings = append(bySettings, entry{subject{e.grade, e.why, list(e.items)}, e.line, []string{e.text}})
	}
	for _, e := range merge(bySettings) {
		im.reportVerdict(e.line, []string{e.text + " of " + list(e.items)}, verdict{grade: e.grade, text: e.why})
	}
}

// ownerName returns the name under which an administrator knows the object that contains an element.
func (im *importer) ownerName(e *elem) string {
	switch e.name {
	case "", "cib", "configuration":
		return "the cluster"
	case "rsc_defaults":
		return "the resource defaults"
	case "op_defaults":
		return "the operation defaults"
	case "quorum":
		return "the quorum configuration"
	case "fencing-level":
		return "fencing level " + printable(e.get("index"))
	case "node":
		return "node " + printable(cmp.Or(e.get("uname"), e.get("id")))
	case "op":
		return fmt.Sprintf("%s (%s)", im.ownerName(e.parent), printable(e.get("name")))
	case "rsc_location", "rsc_colocation", "rsc_order", "rsc_ticket":
		if e.get("id") == "" { // pcs prints ids only on request
			return fmt.Sprintf("the %s constraint on line %d", strings.TrimPrefix(e.name, "rsc_"), e.line)
		}
		return printable(e.get("id"))
	case "primitive", "group", "clone", "master", "bundle", "template", "alert", "tag":
		return printable(e.get("id"))
	}
	return im.ownerName(e.parent)
}
