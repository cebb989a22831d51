package vote

import "context"

// Job is an operation that a node performs on a store (see RunJob).
type Job string

// These are the jobs. JobTake calls Take, JobOffer calls Store.Offer, and JobWithdraw calls Store.Withdraw.
const (
	// JobLook reads the vote and checks that the store is usable. For epoch 0, it only checks the store.
	JobLook     Job = "look"
	JobTake     Job = "take"
	JobOffer    Job = "offer"
	JobWithdraw Job = "withdraw"
)

// Outcome is the result of a job. Read reports whether Note was read during the job. Even if it was, Err may
// report that a claim could not be written.
type Outcome struct {
	Read bool
	Note StoredState
	Err  string
}

// RunJob performs a job on the vote with epoch e. Only JobTake uses the claim c.
func RunJob(ctx context.Context, s Store, job Job, e Epoch, c Claim) (out Outcome) {
	var err error
	switch job {
	case JobLook:
		if e != 0 {
			out.Note, err = Read(ctx, s, e)
			out.Read = err == nil
		}
		if err == nil {
			err = s.Check(ctx)
		}
	case JobTake:
		out.Note, err = ClaimIfFree(ctx, s, e, c)
		out.Read = err == nil
	case JobOffer:
		err = s.Offer(ctx, e)
	case JobWithdraw:
		err = s.Withdraw(ctx, e)
	}
	if err != nil {
		out.Err = err.Error()
	}
	return out
}
