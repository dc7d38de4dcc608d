package rest

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/provider"
	"github.com/rota-dns/rota/internal/provider/providertest"
)

func TestAccessTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked, issuer, api int
		r, err := NewOAuthClient(Options{
			BaseURL: "https://api.test", Secrets: []string{"hush-password"},
			Explain: func(a *Answer) *provider.Reason { return &provider.Reason{Text: string(a.Body)} },
			Transport: providertest.RoundTripFunc(func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "api.test" {
					return providertest.Response(r, api, "text/plain", "it was sent "+r.Header.Get("Authorization")), nil
				}
				asked++
				return providertest.Response(r, issuer, "application/json", `{"access_token": "hush-token", "expires_in": 3600, "error_description": "hush-password or hush-jwt is old. Trace ID: 1"}`), nil
			}),
		}, TokenRequest{URL: "https://issuer.test", Form: func() (url.Values, error) { return url.Values{"client_assertion": {"hush-jwt"}}, nil }})
		if err != nil {
			t.Fatal(err)
		}
		change, routine := t.Context(), provider.WithPurpose(t.Context(), provider.PurposeRoutine)
		for _, step := range []struct {
			what        string
			after       time.Duration
			ctx         context.Context
			issuer, api int // their statuses; 0: 200
			asked       int
			fails       string
			transient   bool
		}{
			{what: "the first requests", ctx: change, asked: 1},
			{what: "a young token", after: 20 * time.Minute, ctx: routine},
			{what: "a change does not renew", after: 20 * time.Minute, ctx: change},
			{what: "the issuer fails while the token is valid", ctx: routine, issuer: 503, asked: 1},
			{what: "a routine read renews", after: 5 * time.Minute, ctx: routine, asked: 1},
			{what: "the renewed token", after: 50 * time.Minute, ctx: change},
			{what: "a missing right", ctx: change, api: 403, fails: "it was sent Bearer ***"},
			{what: "the token has ended early", ctx: change, api: 401, fails: "it was sent Bearer ***", transient: true},
			{what: "a new one is refused, too", ctx: change, api: 401, asked: 1, fails: "it was sent Bearer ***"},
			{what: "accepted again", ctx: change, asked: 1},
			{what: "the password has expired", after: time.Hour, ctx: change, issuer: 400, asked: 1, fails: "no access token: *** or *** is old."},
		} {
			time.Sleep(step.after)
			asked, issuer, api = 0, cmp.Or(step.issuer, 200), cmp.Or(step.api, 200)
			if step.fails == "" {
				var zones sync.WaitGroup
				for range 5 {
					zones.Go(func() {
						if err := r.Get(step.ctx, "/", nil, nil); err != nil {
							t.Errorf("%s: %v", step.what, err)
						}
					})
				}
				zones.Wait()
			} else if got := provider.ReasonOf(r.Do(step.ctx, http.MethodPut, "/", nil, nil)); got.Code != provider.CodeDenied || got.Text != step.fails || got.Transient != step.transient || got.InDoubt {
				t.Errorf("%s: %#v", step.what, got)
			}
			if asked != step.asked {
				t.Errorf("%s: %d requests for a token, want %d", step.what, asked, step.asked)
			}
		}
	})
}
