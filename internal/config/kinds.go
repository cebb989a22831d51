package config

import (
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/postgresql"
)

// clip and printable make untrusted text safe to include in a message.
var clip, printable = clusterfile.Clip, display.Inline

// fileAdapter implements clusterfile.File on a document, so that the packages of resource and fence device
// kinds can read their own keys.
type fileAdapter struct{ *document }

var _ clusterfile.File = fileAdapter{}

func toField(f field) clusterfile.Field {
	o := clusterfile.Field{Name: f.name, Key: f.key}
	if !isNull(f.val) {
		o.Val = f.val
	}
	return o
}

func fromField(f clusterfile.Field) field {
	return field{name: f.Name, key: toNode(f.Key), val: toNode(f.Val)}
}

func toNode(p clusterfile.Position) *yaml.Node {
	n, _ := p.(*yaml.Node)
	return n
}

func (v fileAdapter) Fail(at clusterfile.Position, fix, format string, args ...any) {
	v.fail(toNode(at), fix, format, args...)
}

func (v fileAdapter) Warn(at clusterfile.Position, fix, format string, args ...any) {
	v.warn(toNode(at), fix, format, args...)
}

func (v fileAdapter) Unsafe(at clusterfile.Position, fix, format string, args ...any) {
	v.unsafe(toNode(at), fix, format, args...)
}

func (v fileAdapter) Text(f clusterfile.Field, subject, example string) (string, bool) {
	return v.readText(fromField(f), subject, example)
}

func (v fileAdapter) Bool(f clusterfile.Field, subject string) bool {
	return v.readBool(fromField(f), subject)
}

func (v fileAdapter) Duration(f clusterfile.Field, subject string, def, lo, hi time.Duration) time.Duration {
	return v.readDuration(fromField(f), subject, def, lo, hi)
}

func (v fileAdapter) Interface(f clusterfile.Field) string { return v.readInterfaceName(fromField(f)) }

func (v fileAdapter) Texts(f clusterfile.Field, subject, example, each string) (texts []string) {
	items := []*yaml.Node{toNode(f.Val)}
	if one, ok := scalarText(items[0]); !ok || strings.ContainsAny(one, " ,") {
		items = v.readList(items[0], subject, example)
	}
	for _, it := range items {
		s, ok := scalarText(it)
		if !ok {
			v.fail(it, "enclose it in quotes", "%s must be a single line of text, not %s", each, describeValue(it))
		}
		texts = append(texts, s)
	}
	return texts
}

func (v fileAdapter) Fields(f clusterfile.Field, subject, example string) (list []clusterfile.Field) {
	for _, k := range v.readMapping(toNode(f.Val), subject, example) {
		list = append(list, toField(k))
	}
	return list
}

func (v fileAdapter) IsMapping(f clusterfile.Field) bool { return isMapping(toNode(f.Val)) }

func (v fileAdapter) Known(f clusterfile.Field, subject string, known ...string) bool {
	return v.checkKey(fromField(f), subject, keySet{known: known})
}

// newKindEntry wraps a list entry for the package that implements its kind. That package iterates over the
// fields whose keys are in own, and during the iteration every other field is passed to other.
func (d *document) newKindEntry(subject string, n *yaml.Node, all []field, own []string,
	other func(field)) *clusterfile.Entry {
	errsBefore := len(d.errs) + d.omittedErrs
	return &clusterfile.Entry{
		File:   fileAdapter{d},
		What:   subject,
		At:     n,
		Unsure: d.hasUnknownKey,
		Bad:    func() bool { return len(d.errs)+d.omittedErrs > errsBefore },
		Int:    func(f clusterfile.Field, what string, lo, hi int) int { return d.readInt(fromField(f), what, lo, hi) },
		IsList: func(f clusterfile.Field) bool {
			return isList(toNode(f.Val)) || d.isMeantAsList(toNode(f.Val))
		},
		Arguments: func(f clusterfile.Field, what, example, each string) ([]string, []int) {
			return d.readArguments(toNode(f.Val), what, example, each)
		},
		IsLiteral: func(at clusterfile.Position) bool { return d.isLiteral(toNode(at)) },
		RawText: func(f clusterfile.Field, what, example string) (string, bool) {
			if n := toNode(f.Val); isScalar(n) {
				return n.Value, true
			}
			return d.readText(fromField(f), what, example)
		},
		Own: func(yield func(clusterfile.Field) bool) {
			for _, f := range all {
				if !slices.Contains(own, f.name) {
					other(f)
				} else if !yield(toField(f)) {
					return
				}
			}
		},
	}
}

// readKeys reads fields, which must all be among keys, into t. labelFormat is that of clusterfile.Entry.
func readKeys[T any](d *document, keys clusterfile.Keys[T], labelFormat string, fields []field, t *T) {
	e := d.newKindEntry("", nil, fields, keys.Names(), nil)
	e.LabelFormat = labelFormat
	keys.Read(e, t)
}

// readMappingKeys reads the mapping n into t, and returns its fields. subject and example are those of readMapping.
func readMappingKeys[T any](d *document, keys clusterfile.Keys[T], n *yaml.Node, subject, example, labelFormat string, t *T) map[string]field {
	fields := d.knownFields(d.readMapping(n, subject, example), subject, keySet{known: keys.Names()})
	readKeys(d, keys, labelFormat, fields, t)
	return fieldsByName(fields)
}

// custom is clusterfile.Custom for the readers of this package.
func custom[T any](s *schema.Schema, read func(*T, field)) clusterfile.Value[T] {
	return clusterfile.Custom(s, func(_ *clusterfile.Entry, f clusterfile.Field, t *T) {
		own := fromField(f)
		if own.val == nil { // An error about the missing value must have the position of the key.
			own.val = &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: own.key.Line, Column: own.key.Column}
		}
		read(t, own)
	})
}

// failKeyOfOtherKind records an error for a key that is valid only for a different kind of resource or fence
// device.
func (r *clusterReader) failKeyOfOtherKind(subject string, f field, kind string) {
	r.fail(f.key, "remove it, or move it to a separate entry", "'%s' is not allowed in %s of kind '%s'", f.name, subject, kind)
}

// crossCheckResourceKinds lets each kind check its resources against each other across all groups. It also
// rejects a systemd unit that would control the server of a PostgreSQL resource.
func (r *clusterReader) crossCheckResourceKinds() {
	all := map[string][]kind.Member{}
	for _, g := range r.cfg.Groups {
		for i := range g.Resources {
			c := &g.Resources[i]
			all[c.Kind()] = append(all[c.Kind()], kind.Member{Group: g.Name, Conf: c, At: r.nodeAt["id/"+string(c.ID)]})
		}
	}
	for _, k := range kinds.All {
		if k.CheckAll != nil {
			k.CheckAll(fileAdapter{r.document}, all[k.Name])
		}
	}
	for _, m := range all[postgresql.Kind.Name] {
		for _, unit := range postgresql.Units(*m.Conf) {
			if at := r.nodeAt["id/systemd:"+unit]; at != nil {
				r.fail(at, "remove this entry, because picket starts the server itself", "%s would start and stop the server of %s", unit, m.Conf.ID)
			}
		}
	}
}

// resourceKindNames are the keys that select the kind of a resource. A resource has exactly one of them.
var resourceKindNames = func() (names []string) {
	for _, k := range kinds.All {
		names = append(names, k.Name)
	}
	return names
}()

// resourceKeys are the keys of all resource kinds, plus commonResourceKeys.
var resourceKeys = func() (k keySet) {
	for _, x := range kinds.All {
		k.known = append(k.known, x.Keys.Names()...)
	}
	k.known = append(k.known, commonResourceKeys.Names()...)
	k.hints = map[string]string{"http": checksHint, "tcp": checksHint}
	return k
}()
