package ocf

import "context"

// Confine implements resources.Confiner.
func (a *Agent) Confine(context.Context) (string, error) { return a.opt.Supervisor.Confine(a.opt.ID) }

// Escape implements resources.Confiner.
func (a *Agent) Escape(context.Context) (string, error) { return a.opt.Supervisor.Escape(a.opt.ID) }
