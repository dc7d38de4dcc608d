package resolve

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
)

// AttemptDelay is how long one address may take before the next one is tried at the same time: the Connection Attempt
// Delay of RFC 8305 §5.
const AttemptDelay = 250 * time.Millisecond

// FinalError is an error that ends a Race, because all other candidates would fail in the same way.
type FinalError struct{ Err error }

func (f FinalError) Error() string { return f.Err.Error() }

func (f FinalError) Unwrap() error { return f.Err }

// Race tries several candidates, such as the addresses of a host. It tries the next one when the last one has failed,
// or at the same time when the last one takes longer than delay. Race returns the first result and the candidate that
// gave it. If there is none, it returns the first FinalError, or all errors in the order of the candidates. Before it
// returns, it cancels all other attempts, waits for them, and calls discard for their results. discard may be nil.
func Race[W, T any](
	ctx context.Context, candidates []W, delay time.Duration, try func(context.Context, W) (T, error), discard func(T),
) (got T, winner W, err error) {
	type outcome struct {
		at  int
		got T
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan outcome, len(candidates))
	var wg sync.WaitGroup
	defer func() {
		cancel()
		wg.Wait()
		close(ended)
		for o := range ended {
			if o.err == nil && discard != nil {
				discard(o.got)
			}
		}
	}()
	errs := make([]error, len(candidates))
	next := time.NewTimer(delay)
	defer next.Stop()
	begun, failed := 0, 0
	begin := func() {
		if begun == len(candidates) {
			return
		}
		i := begun
		begun++
		next.Reset(delay)
		wg.Go(func() {
			got, err := try(ctx, candidates[i])
			ended <- outcome{i, got, err}
		})
	}
	for begin(); failed < begun; {
		select {
		case <-next.C:
			begin()
		case o := <-ended:
			if o.err == nil {
				return o.got, candidates[o.at], nil
			}
			if final, ok := errors.AsType[FinalError](o.err); ok {
				return got, winner, final.Err
			}
			errs[o.at] = o.err
			if failed++; ctx.Err() == nil {
				begin()
			}
		}
	}
	return got, winner, join(errs)
}

// failures has the errors of several candidates; its text is one line.
type failures []error

func (f failures) Error() string {
	texts := make([]string, len(f))
	for i, err := range f {
		texts[i] = err.Error()
	}
	return strings.Join(texts, "; ")
}

func (f failures) Unwrap() []error { return f }

// join joins the errors that are not nil.
func join(errs []error) error {
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	switch len(errs) {
	case 0:
		return nil
	case 1:
		return errs[0]
	}
	return failures(errs)
}
