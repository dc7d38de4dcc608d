package providertest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/publish/writetrial"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/immutable"
)

const trialName = "trial" + removed + manySuffix

// tryWrites runs a write trial, and checks its results and that the zone is afterwards as it was.
func (d *DNS) tryWrites(ctx context.Context, t *testing.T, b provider.Backend, want string) {
	t.Helper()
	before := d.Records()
	steps := writetrial.Trial{Backend: b, Zone: "example.test.", Name: trialName, IPv6: true, Await: func(_ context.Context, s rota.RRset) (string, error) {
		if now := d.Records(); len(namesWith(now, "A "+s.Data[0])) != 1 || len(immutable.Except(before, now)) > 0 {
			return "", fmt.Errorf("the zone has %q", now)
		}
		return "", nil
	}}.Run(ctx)
	var results []string
	for _, s := range steps {
		results = append(results, s.Name+" "+string(s.Result))
	}
	if !b.Capabilities().Takes(rota.TypeTXT) {
		want = "add skipped"
	}
	if got := strings.Join(results, ", "); !strings.Contains(got, want) || slices.Contains(results, "remove failed") {
		t.Errorf("the steps are %+v, want %s", steps, want)
	}
	if diff := cmp.Diff(before, d.Records()); diff != "" {
		t.Fatalf("the trial has changed the zone:\n%s", diff)
	}
}

// writeTrial runs a trial in a zone without a fence. With a fence it runs one that is complete, one that is interrupted, and one that is refused.
func (target Target) writeTrial(t *testing.T) {
	const passed = "add ok, replace ok, name servers ok, outdated write ok, add IPv6 ok, remove ok"
	d := target.Start(t)
	interrupted, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var interrupts atomic.Bool
	d.Watch(func() {
		if interrupts.Load() {
			interrupt()
		}
	})
	b := d.Backend()
	d.tryWrites(t.Context(), t, b, passed)
	if err := Write(t, b); err != nil {
		t.Fatal(err)
	}
	d.tryWrites(t.Context(), t, b, passed)
	interrupts.Store(true)
	d.tryWrites(interrupted, t, b, "failed, remove ok")
	if _, cannot := target.Without[RefusedName]; !cannot {
		d.Refuse("trial", []string{"_rota.example.test."})
		d.tryWrites(t.Context(), t, b, "add failed")
	}
}

// apiTrialHasNoSecret has an API that refuses writes, and repeats the credentials in its message.
func apiTrialHasNoSecret(t *testing.T, x *apiTarget) {
	f, ok := x.API.(interface{ front() *Front })
	if !ok || !x.Backend(t).Capabilities().Takes(rota.TypeTXT) {
		t.Skip("it has no HTTP API, or cannot create names")
	}
	front, api := f.front(), f.front().Handler
	front.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Body = io.NopCloser(bytes.NewReader(body)); !front.Changes(r, body) {
			api.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"message": %q}`, fmt.Sprint("read-only: ", slices.DeleteFunc(slices.Concat(slices.Collect(maps.Values(r.Header))...),
			func(value string) bool { return !strings.Contains(value, x.Secret()) })))
	})
	steps := writetrial.Trial{Backend: x.Backend(t), Zone: "example.test.", Name: trialName}.Run(t.Context())
	if steps[0].Result != writetrial.Failed || strings.Contains(fmt.Sprint(steps), x.Secret()) {
		t.Errorf("the steps are %+v, want a failure without the secret", steps)
	}
}
