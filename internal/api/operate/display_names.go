package operate

import (
	"encoding/json"
	"errors"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/redact"
)

// resourceNamed returns the ID of the resource that picket displays as name. Any other text is taken to be an ID.
func resourceNamed(s *state.State, group ids.Group, name string) ids.Resource {
	if g := s.Config.Group(group); g != nil {
		names := redact.NamesIn(s)
		for _, r := range g.Resources {
			if names[string(r.ID)] == name && name != "" {
				return r.ID
			}
		}
	}
	return ids.Resource(name)
}

// hideArguments gives the resources in the result of an operation their displayed names. The control server does that too,
// but it does not know the resources of a configuration that has not been applied.
func hideArguments(names redact.Names, a control.Answer, err error) (control.Answer, error) {
	if len(names) == 0 {
		return a, err
	}
	if e, ok := errors.AsType[*control.Error](err); ok {
		e.Text, e.Action = names.Hide(e.Text), names.Hide(e.Action)
	}
	var hidden control.Answer
	if data, jsonErr := json.Marshal(a); jsonErr != nil || json.Unmarshal(redact.HideInJSON(data, names.Hide), &hidden) != nil {
		return a, err // The control server then removes the arguments.
	}
	return hidden, err
}
