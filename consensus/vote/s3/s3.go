// Package s3 stores the witness vote in a bucket on an S3-compatible server that honors If-None-Match on PUT.
package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"

	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/consensus/vote/internal/kit"
)

// These durations are how long Check reuses its results. A PUT that fails only its precondition shows that the
// access key has write permission, and stores nothing. Only a PUT that succeeds shows that the bucket has
// space.
const (
	permissionCheckTTL = time.Minute
	spaceCheckTTL      = time.Hour
)

// raceProbeCount is the number of times that checkConcurrentPuts runs before the first offer. The runs are
// concurrent, because a server may delay each losing PUT by a second.
const raceProbeCount = 8

// probeObject is the name of the object on which conditional writes are tested.
const probeObject = "probe"

const noConditionalPutAdvice = "a witness requires a server that supports If-None-Match on PUT: upgrade the server, or use another witness store"

// store implements vote.Store in a bucket.
type store struct {
	client
	raceChecked                         bool
	checkedCredentials                  credentials.Credentials
	permissionCheckedAt, spaceCheckedAt time.Time // when each check last succeeded
}

// New returns the store for a cluster at an address. It performs no I/O.
func New(a Address, cluster string) vote.Store {
	return &store{client: client{address: a, baseURL: a.baseURL + "/" + kit.DirName(cluster) + "/"}}
}

// put writes an object and reports whether the server stored it. If ifAbsent is true, an existing object is
// left unchanged, which is not an error. An error discards the cached results of Check.
func (s *store) put(ctx context.Context, name, body string, ifAbsent bool) (bool, error) {
	a, err := s.sendWithRetry(ctx, http.MethodPut, name, body, ifAbsent)
	if err == nil && a.status != http.StatusOK && (!ifAbsent || a.status != http.StatusPreconditionFailed) {
		err = s.responseError(http.MethodPut, a)
	}
	if err != nil {
		s.permissionCheckedAt, s.spaceCheckedAt = time.Time{}, time.Time{}
	}
	return a.status == http.StatusOK, err
}

// get reads an object. It treats the object as missing only if the server returns NoSuchKey, because a plain
// 404 could come from a proxy.
func (s *store) get(ctx context.Context, name string) (body string, found bool, err error) {
	a, err := s.sendWithRetry(ctx, http.MethodGet, name, "", false)
	if err == nil && a.status != http.StatusOK && a.Code != "NoSuchKey" {
		err = s.responseError(http.MethodGet, a)
	}
	return a.body, err == nil && a.status == http.StatusOK, err
}

// checkConditionalPut checks that the server rejects a conditional PUT of an existing object.
func (s *store) checkConditionalPut(ctx context.Context) error {
	for _, body := range []string{"first\n", "second\n"} {
		if stored, err := s.put(ctx, probeObject, body, true); err != nil || !stored {
			return err
		}
	}
	return errors.New("the server lets a second claim replace the first: " + noConditionalPutAdvice)
}

// checkConcurrentPuts checks that the server does not store both of two concurrent conditional PUTs. Some
// servers test the condition and then write, without holding a lock across both steps.
func (s *store) checkConcurrentPuts(ctx context.Context) error {
	name := probeObject + "-" + rand.Text()
	var stored [2]bool
	err := s.runConcurrently(2, func(s *store, i int) (err error) {
		stored[i], err = s.put(ctx, name, fmt.Sprintln(i), true)
		return err
	})
	removeErr := s.remove(ctx, name)
	if stored[0] && stored[1] {
		return errors.New("the server accepts two concurrent claims: " + noConditionalPutAdvice)
	}
	return cmp.Or(err, removeErr)
}

// runConcurrently runs n concurrent calls of f and returns the first error. Each call gets a copy of the store
// that shares its connections.
func (s *store) runConcurrently(n int, f func(s *store, i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range errs {
		clone := *s
		wg.Go(func() { errs[i] = f(&clone, i) })
	}
	wg.Wait()
	return cmp.Or(errs...)
}

func (s *store) Offer(ctx context.Context, e vote.Epoch) error {
	if err := s.checkConditionalPut(ctx); err != nil {
		return err
	}
	if !s.raceChecked {
		if err := s.runConcurrently(raceProbeCount, func(s *store, _ int) error { return s.checkConcurrentPuts(ctx) }); err != nil {
			return err
		}
		s.raceChecked = true
	}
	_, err := s.put(ctx, kit.OfferName(e), "offered\n", true)
	return err
}

func (s *store) Offered(ctx context.Context, e vote.Epoch) (bool, error) {
	_, found, err := s.get(ctx, kit.OfferName(e))
	return found, err
}

func (s *store) Claim(ctx context.Context, e vote.Epoch, c vote.Claim) error {
	_, err := s.put(ctx, kit.ClaimName(e), kit.FormatClaim(c), true)
	return err
}

func (s *store) Claimed(ctx context.Context, e vote.Epoch) (vote.Claim, error) {
	body, found, err := s.get(ctx, kit.ClaimName(e))
	if !found {
		return vote.Claim{}, err
	}
	c, ok := kit.ParseClaim(body)
	if !ok {
		return c, fmt.Errorf("%s is not in the format that picket writes: make sure that nothing else writes to that location", kit.ClaimName(e))
	}
	return c, nil
}

func (s *store) Withdraw(ctx context.Context, e vote.Epoch) error {
	return s.remove(ctx, kit.OfferName(e))
}

func (s *store) remove(ctx context.Context, name string) error {
	a, err := s.sendWithRetry(ctx, http.MethodDelete, name, "", false)
	if err == nil && a.status/100 != 2 && a.Code != "NoSuchKey" {
		return s.responseError(http.MethodDelete, a)
	}
	return err
}

func (s *store) Check(ctx context.Context) error {
	key, err := s.loadCredentials()
	if err != nil {
		return err
	}
	if key == s.checkedCredentials && time.Since(s.permissionCheckedAt) < permissionCheckTTL {
		return nil
	}
	if time.Since(s.spaceCheckedAt) >= spaceCheckTTL {
		if _, err := s.put(ctx, probeObject, "first\n", false); err != nil {
			return err
		}
		s.spaceCheckedAt = time.Now()
	}
	if err := s.checkConditionalPut(ctx); err != nil {
		return err
	}
	s.checkedCredentials, s.permissionCheckedAt = key, time.Now()
	return nil
}
