package lifecycle

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/files"
)

// Part is one part of the process: its task, and what it tells people.
type Part struct {
	name     string
	run      func(context.Context) error
	troubles func() []rota.Trouble
	metrics  func(api.MetricWriter)
}

// Parts has the parts of a process, in the order in which they start.
type Parts []*Part

// Add adds a part. run blocks until its context ends, and returns nil then. It is nil if the part has no task of its own.
func (p *Parts) Add(name string, run func(context.Context) error) *Part {
	x := &Part{name: name, run: run, troubles: func() []rota.Trouble { return nil }, metrics: func(api.MetricWriter) {}}
	*p = append(*p, x)
	return x
}

// Troubles sets the function that says what is wrong with the part. It must not wait.
func (x *Part) Troubles(f func() []rota.Trouble) *Part {
	x.troubles = f
	return x
}

// Metrics sets the function that writes the metrics of the part.
func (x *Part) Metrics(f func(api.MetricWriter)) *Part {
	x.metrics = f
	return x
}

// Troubles returns the troubles of all parts.
func (p Parts) Troubles() (out []rota.Trouble) {
	for _, x := range p {
		out = append(out, x.troubles()...)
	}
	return out
}

// WriteMetrics writes the metrics of all parts.
func (p Parts) WriteMetrics(w api.MetricWriter) {
	for _, x := range p {
		x.metrics(w)
	}
}

// Run starts the parts in order and runs until ctx ends or one of them returns. Then it stops them in reverse
// order and waits for each, so that a part stops before those that it needs.
func Run(ctx context.Context, log *slog.Logger, parts Parts) error {
	type ended struct {
		name string
		err  error
	}
	type running struct {
		name   string
		cancel context.CancelFunc
		done   chan struct{}
	}
	first := make(chan ended, len(parts)) // a place for every part, so that none blocks when it ends
	var started []running
	for _, p := range parts {
		if p.run == nil {
			continue
		}
		pctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		r := running{p.name, cancel, make(chan struct{})}
		started = append(started, r)
		go func() {
			defer close(r.done)
			first <- ended{p.name, p.run(pctx)}
		}()
	}
	var errs []error
	note := func(e ended) {
		if e.err != nil && !errors.Is(e.err, context.Canceled) {
			errs = append(errs, fmt.Errorf("%s: %w", e.name, e.err))
		}
	}
	select {
	case <-ctx.Done():
	case e := <-first:
		note(e)
		if len(errs) == 0 {
			errs = append(errs, fmt.Errorf("%s stopped unexpectedly", e.name))
		}
	}
	for _, r := range slices.Backward(started) {
		log.Debug("stopping", "part", r.name)
		r.cancel()
		<-r.done
	}
	for len(first) > 0 {
		note(<-first)
	}
	return errors.Join(errs...)
}

// RunDetached runs do until ctx ends. It does not wait long for do to return, since a read from a broken disk may never
// end.
func RunDetached(ctx context.Context, do func()) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		do()
	}()
	<-ctx.Done()
	select {
	case <-ended:
	case <-time.After(time.Second):
	}
	return nil
}

// ReadJSON reads a file that an earlier process has written.
func ReadJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// WriteJSON replaces a file in one step, for the next process.
func WriteJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	_, err = files.Write(path, bytes.NewReader(append(b, '\n')))
	return err
}
