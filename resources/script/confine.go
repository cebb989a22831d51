package script

import "context"

// Confine implements resources.Confiner.
func (s *Script) Confine(context.Context) (string, error) { return s.opt.Supervisor.Confine(s.opt.ID) }

// Escape implements resources.Confiner.
func (s *Script) Escape(context.Context) (string, error) { return s.opt.Supervisor.Escape(s.opt.ID) }
