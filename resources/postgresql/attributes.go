package postgresql

import (
	"context"
	"encoding/json"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// readAttribute returns a value that writeAttribute has stored, or the zero value.
func readAttribute[T any](v resources.View, id ids.Resource, name string) (zero T) {
	for _, a := range v.Attributes {
		if a.Node == "" && a.Name == string(id)+"/"+name {
			if value, err := decodeJSON[T]([]byte(a.Value)); err == nil {
				return value
			}
		}
	}
	return zero
}

// writeAttribute stores a small value in the Raft log, for all replicas of a resource. An unchanged value causes no entry.
func writeAttribute(ctx context.Context, c resources.Cluster, id ids.Resource, name string, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return c.SetAttribute(ctx, "", string(id)+"/"+name, true, new(string(b)))
}
