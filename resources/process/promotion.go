package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/picket-ha/picket/consensus/ids"
)

// ActionPromote is the Job.Action that makes a service a primary.
const ActionPromote = "promote"

func (sv *Supervisor) promotionPath(r ids.Resource) string {
	return filepath.Join(sv.opt.Dir, escapeFileName(string(r))+".promoting")
}

// RecordPromoting records, for this daemon and its successors in the same boot, that the promote action of r is about to
// run. If it returns an error, the caller must not run that action.
func (sv *Supervisor) RecordPromoting(r ids.Resource) error {
	if err := os.WriteFile(sv.promotionPath(r), nil, 0o600); err != nil {
		return fmt.Errorf("cannot record that the service is being promoted: %w", err)
	}
	return nil
}

// RecordPromotionEnded records that r's service has become a primary, has refused to, or has been stopped.
func (sv *Supervisor) RecordPromotionEnded(r ids.Resource) {
	_ = os.Remove(sv.promotionPath(r)) // A record that remains causes only a needless restart.
}

// MayBePromoting reports whether r's service can still become a primary without another action.
func (sv *Supervisor) MayBePromoting(r ids.Resource) bool {
	if sv.isActionRunning(r, ActionPromote) { // Versions before 0.4.0 leave only this evidence, which ends with the action.
		_ = sv.RecordPromoting(r)
		return true
	}
	_, err := os.Stat(sv.promotionPath(r))
	return !errors.Is(err, os.ErrNotExist)
}
