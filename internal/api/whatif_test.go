package api

import (
	"context"
	"fmt"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestWhoMayAskWhatIf(t *testing.T) {
	const drain = `"override":{"match":"api.example.org/192.0.2.20","action":"drain"}`
	x := statustest.WithPolicy(t, rota.Policy{})
	o := optionsOf(x)
	o.WhatIf = func(_ context.Context, q Question) (*Forecast, error) {
		if len(q.Steps) == 0 {
			return &Forecast{}, nil
		}
		return &Forecast{}, q.CheckTarget(strings.TrimPrefix(q.Steps[0], "down "))
	}
	o.Tokens[1].Names = auth.NameLimit{"api.example.org."}
	s, limited, before := server(t, o), operatorToken, x.State()
	for _, c := range []struct {
		token, body string
		want        int
	}{
		{"", `"if":["down *"]`, 401},
		{viewerToken, `"if":["down *"]`, 200},
		{viewerToken, drain, 403},
		{viewerToken, `"failover":{"match":"api.example.org"}`, 403},
		{viewerToken, `"end_failover":"api.example.org"`, 403},
		{viewerToken, `"failback":{"services":["api.example.org"]}`, 403},
		{limited, `"failover":{"match":"api.example.org"}`, 200},
		{limited, `"end_failover":"api.example.org"`, 200},
		{limited, `"failback":{"services":["api.example.org"]}`, 200},
		{limited, `"failover":{"match":"site:ams"}`, 403},
		{limited, `"end_failover":"*"`, 403},
		{limited, `"failback":{"services":["*"]}`, 403},
		{adminToken, drain + `,"end_failover":"api.example.org"`, 422},
		{viewerToken, `"reload":true`, 403},
		{adminToken, `"reload":true`, 200},
		{limited, drain, 200},
		{limited, drain + `,"reload":true`, 403},
		{limited, drain + `,"name":"other.example.org"`, 403},
		{limited, `"if":["down api.example.org"]`, 403},
		{limited, `"name":"api.example.org","if":["down=192.0.2.20"]`, 200},
		{limited, `"name":"api.example.org","if":["down 192.0.2.99"]`, 403},
		{limited, `"name":"api.example.org","if":["down other.example.org"]`, 403},
		{adminToken, `"override":{"match":"api.example.org","action":"drain"}`, 409},
		{adminToken, `"name":"api.example.org"`, 422},
		{adminToken, `"if":["down *"],"name":"api.example.org","client":"x"`, 422},
		{adminToken, `"if":["` + strings.Repeat("x", maxStepBytes+1) + `"]`, 422},
		{adminToken, `"if":[` + strings.Repeat(`"thaw",`, 20) + `"thaw"]`, 422},
	} {
		r := httptest.NewRequest("POST", "/api/v1/what-if", strings.NewReader("{"+c.body+"}"))
		if r.Header.Set("Content-Type", "application/json"); c.token != "" {
			r.Header.Set("Authorization", "Bearer "+c.token)
		}
		if w := call(s, r); w.Code != c.want || x.State() != before {
			t.Errorf("%s asks %s: %d %s, want %d", c.token, c.body, w.Code, w.Body, c.want)
		}
	}
}

func TestWhatIfHasTheEventOfTheCommand(t *testing.T) {
	const (
		drain    = `{"match":"192.0.2.20","action":"drain","reason":"x","for":"1h"}`
		failover = `{"match":"api.example.org","reason":"x"}`
		failback = `{"services":["api.example.org"]}`
	)
	for _, c := range []struct{ question, method, path, body string }{
		{`"override":` + drain, "POST", "overrides", drain},
		{`"failover":` + failover, "POST", "failover", failover},
		{`"end_failover":"api.example.org"`, "DELETE", "failover?match=api.example.org", ""},
		{`"failback":` + failback, "POST", "failback", failback},
	} {
		o := optionsOf(statustest.WithPolicy(t, rota.Policy{Failback: rota.FailbackManual}))
		var asked Question
		var ordered state.Event
		o.WhatIf = func(_ context.Context, q Question) (*Forecast, error) { asked = q; return &Forecast{}, nil }
		o.Append = func(_ context.Context, e state.Event) (state.Event, error) { ordered = e; return e, nil }
		s := server(t, o)
		decode[Forecast](t, post(s, "/api/v1/what-if", "{"+c.question+"}"))
		r := httptest.NewRequest(c.method, "/api/v1/"+c.path, strings.NewReader(c.body))
		r.Header.Set("Content-Type", "application/json")
		call(s, asUnix(r))
		if !reflect.DeepEqual(*asked.Event, ordered) || !slices.Contains(asked.Names, "api.example.org.") {
			t.Errorf("%s: simulated %+v for %v, ordered %+v", c.question, *asked.Event, asked.Names, ordered)
		}
	}
}

// Simulations run one at a time and end in time, and no order waits for them.
func TestWhatIfIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := statustest.WithPolicy(t, rota.Policy{})
		o := optionsOf(x)
		var begun atomic.Int32
		o.WhatIf = func(ctx context.Context, _ Question) (*Forecast, error) {
			begun.Add(1)
			<-ctx.Done()
			return nil, ctx.Err()
		}
		s, start := server(t, o), time.Now()
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if w := post(s, "/api/v1/what-if", `{"if":["down *"]}`); w.Code != 503 || time.Since(start) > maxForecastTime {
					t.Errorf("after %v: %d %s", time.Since(start), w.Code, w.Body)
				}
			})
		}
		synctest.Wait()
		decode[OverrideReply](t, post(s, "/api/v1/overrides", `{"match":"192.0.2.20","action":"drain","reason":"x"}`))
		if begun.Load() != 1 || time.Since(start) > 0 {
			t.Errorf("%d simulations run, and an order took %v", begun.Load(), time.Since(start))
		}
		all.Wait()
	})
}

func TestForecastInWords(t *testing.T) {
	a, b, dead := []ForecastRecord{{Data: "a", Site: "ams"}}, []ForecastRecord{{Data: "b"}}, []ForecastRecord{{Data: "b", Dead: true}}
	const late = 15100 * time.Millisecond
	for _, c := range []struct {
		ForecastAnswer
		summary, lines string
	}{
		{ForecastAnswer{Before: a, After: a}, "No answer would change", "[stays a (ams)]"},
		{ForecastAnswer{Before: a, After: b}, "none would fail", "[now a (ams)] [then b, at once]"},
		{ForecastAnswer{Before: a, After: b, Changed: late, Recovered: late, Failing: 0.5}, "up to 46s", "[then b, after 16s] [answers 50 % fail for 16s, or for up to 46s if a resolver has cached them]"},
		{ForecastAnswer{Before: a, After: append(a, dead...), Failing: 0.5}, "still get DEAD addresses", "some may FAIL"},
		{ForecastAnswer{Before: b, After: dead, Failing: 1, Remaining: 1}, "still FAIL after 5m", "[stays b DEAD] [answers 100 % FAIL]"},
	} {
		c.TTL, c.TTLAfter = 30, 30
		f := Forecast{For: 5 * time.Minute, Answers: []ForecastAnswer{c.ForecastAnswer}}
		if !strings.Contains(f.Summary(), c.summary) || !strings.Contains(fmt.Sprint(c.Lines()), c.lines) {
			t.Errorf("%s: %v\nwant %s: %s", f.Summary(), c.Lines(), c.summary, c.lines)
		}
	}
}

func TestForecastNotesOpenConnections(t *testing.T) {
	one, both := []ForecastRecord{{Data: "a"}}, []ForecastRecord{{Data: "a"}, {Data: "b"}}
	for name, c := range map[string]struct {
		ForecastAnswer
		notes int
	}{
		"an address comes":     {ForecastAnswer{Before: one, After: both}, 1},
		"a dead one stays":     {ForecastAnswer{Before: one, After: one, Failing: 1, Remaining: 1}, 1},
		"one is drained":       {ForecastAnswer{Before: both, After: one}, 2},
		"one fails for a time": {ForecastAnswer{Before: both, After: both, Failing: 0.5}, 2},
	} {
		f := Forecast{Answers: []ForecastAnswer{c.ForecastAnswer}, Notes: []string{"of the node"}}
		if got := f.AllNotes(); len(got) != c.notes {
			t.Errorf("%s: %q, want %d notes", name, got, c.notes)
		}
	}
}
