package keepalived

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/importer/convert"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file guarantees that nothing in the source is ignored silently. Every word of every entry starts out unused, and
// arg leaves it so. Code that translates or reports a word calls take; reportUnused reports whatever is left.

// take returns word n of an entry, like arg, and records that the word was translated or reported.
func (e *entry) take(n int) string { return e.usage.Take(n) }

// markReported records that a finding covers the entry as a whole, including its block.
func (e *entry) markReported() { e.discarded = true }

var (
	// programKeyword matches keywords whose arguments are a command line, which may contain a password.
	programKeyword = lazyregexp.New(`^notify|script$`)
	// secretKeyword matches keywords whose arguments or blocks may be secrets.
	secretKeyword = lazyregexp.New(`^auth`)
)

// String returns an entry as the report shows it, without the arguments of programs and without secrets.
func (e *entry) String() string {
	switch {
	case secretKeyword.MatchString(e.key()):
		return printable(e.key())
	case programKeyword.MatchString(e.key()):
		return printable(strings.TrimSpace(e.key() + " " + programName(e.arg(1))))
	case len(e.block) == 0:
		return printable(strings.Join(e.words, " "))
	}
	var inside []string
	for _, b := range e.block {
		inside = append(inside, b.String())
	}
	return printable(strings.Join(e.words, " ")) + " { " + convert.PrintableN(strings.Join(inside, ", "), 400) + " }"
}

// droppedSettings lists settings that have no equivalent for the same reason. They share one finding.
type droppedSettings struct {
	at       position
	why      string
	settings []string
	isListed map[string]bool
}

// reportDroppedEntry reports a setting that has no equivalent.
func (im *importer) reportDroppedEntry(e *entry, why string) {
	if !programKeyword.MatchString(e.key()) {
		e.markReported()
	}
	e.take(0)
	e.take(1)
	i := slices.IndexFunc(im.droppedByReason, func(d *droppedSettings) bool { return d.why == why })
	if i < 0 {
		i, im.droppedByReason = len(im.droppedByReason), append(im.droppedByReason, &droppedSettings{at: e.at, why: why, isListed: map[string]bool{}})
	}
	if d, text := im.droppedByReason[i], "'"+e.String()+"'"; !d.isListed[text] {
		d.settings, d.isListed[text] = append(d.settings, text), true
	}
}

// lastWins lists the keywords of which keepalived uses the last occurrence in a block.
var lastWins = strings.Fields(`state interface priority virtual_router_id advert_int default_interface auth_type auth_pass script`)

// overriddenEntries returns the entries of e's block that are followed by a different line with the same keyword from
// lastWins.
func (e *entry) overriddenEntries() map[*entry]bool {
	out, next := map[*entry]bool{}, map[string]*entry{}
	for _, b := range slices.Backward(e.block) {
		if slices.Contains(lastWins, b.key()) {
			o := next[b.key()]
			out[b], next[b.key()] = o != nil && (o.text != b.text || out[o]), b
		}
	}
	return out
}

// reportUnused reports every word in a block that was neither translated nor reported.
func (im *importer) reportUnused(block *entry, secret bool) {
	const fix = "check that the cluster configuration does what you intend"
	const why = "it is invalid, has no equivalent here, or differs between nodes"
	isOverridden := block.overriddenEntries()
	for _, e := range block.block {
		unused := e.usage.Unused()
		switch {
		case e.discarded:
			continue
		case !e.usage.IsTaken(0) && secret:
			im.noteDropped(e.at, fix, "an unrecognized line in '%s' was not imported", block.key())
			continue
		case !e.usage.IsTaken(0):
			im.noteDropped(e.at, fix, "'%s' in '%s' was not imported", e, printable(strings.Join(block.words, " ")))
			continue
		case isOverridden[e]:
			im.noteDropped(e.at, "", "'%s' is overridden by a later line of '%s'", e, printable(strings.Join(block.words, " ")))
		case len(unused) == 0:
		case secret || secretKeyword.MatchString(e.key()) || programKeyword.MatchString(e.key()):
			im.noteDropped(e.at, fix, "additional arguments of '%s' were not imported", e)
		case len(unused) == len(e.words)-1 && len(block.words) > 0:
			im.noteDropped(e.at, fix, "'%s' in '%s' was not imported: %s", e, printable(strings.Join(block.words, " ")), why)
		default:
			im.noteDropped(e.at, fix, "'%s' in '%s' was not imported: %s",
				printable(strings.Join(unused, " ")), printable(strings.Join(e.words, " ")), why)
		}
		im.reportUnused(e, secret || secretKeyword.MatchString(e.key()))
	}
}
