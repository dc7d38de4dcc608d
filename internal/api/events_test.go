package api

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/explain"
	"github.com/rota-dns/rota/internal/rota/state"
	"github.com/rota-dns/rota/internal/status/eventtext"
	"github.com/rota-dns/rota/internal/status/statustest"
)

func TestEventStreamResumes(t *testing.T) {
	f := statustest.Night(t)
	o := options(t, f)
	o.Listen, o.AnonymousRead = "127.0.0.1:0", true
	s := server(t, o)
	run(t, s)
	open := func(last, query string) (<-chan string, func()) {
		ctx, cancel := context.WithCancel(t.Context())
		r, _ := http.NewRequestWithContext(ctx, "GET", "http://"+s.Addr().String()+"/api/v1/events"+query, nil)
		r.Header.Set("Accept", "text/event-stream")
		if last != "" {
			r.Header.Set("Last-Event-ID", last)
		}
		tr := &http.Transport{}
		resp, err := (&http.Client{Transport: tr}).Do(r)
		if err != nil {
			t.Fatal(err)
		}
		ids := make(chan string, 100)
		go func() {
			defer close(ids)
			lines := bufio.NewScanner(resp.Body)
			for lines.Scan() {
				if id, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
					ids <- id
				}
			}
		}()
		return ids, func() {
			cancel()
			_ = resp.Body.Close()
			for range ids {
			}
			tr.CloseIdleConnections()
		}
	}
	want := func(ids <-chan string, want ...string) {
		t.Helper()
		for _, w := range want {
			if got := <-ids; got != w {
				t.Fatalf("event %s, want %s", got, w)
			}
		}
	}
	ids, stop := open("", "?limit=2")
	want(ids, "2", "3")
	f.Must(t, state.Event{At: statustest.Start.Add(3 * time.Second), Kind: state.EventTick})
	want(ids, "4")
	stop()
	f.Must(t, state.Event{At: statustest.Start.Add(4 * time.Second), Kind: state.EventTick})
	ids, stop = open("3", "?limit=1")
	want(ids, "4", "5")
	stop()
	ids, stop = open("", "?after=4")
	want(ids, "5")
	stop()
	_, in, _ := asks(t, s, "", "/api/v1/events?after=4&names=no", "text/event-stream")
	for text := ""; text != "id: 5\n"; {
		text, _ = in.ReadString('\n')
	}
	if text, _ := in.ReadString('\n'); !strings.HasPrefix(text, "data: ") {
		t.Errorf("an event without name: %q", text)
	}
	// This stream must end when the server stops. Otherwise Cleanup hangs.
	_, stop = open("5", "")
	t.Cleanup(stop)
	if l := decode[List[explain.Record]](t, get(s, "/api/v1/events?after=3")); len(l.Items) != 2 || l.Items[1].Event.Index != 5 {
		t.Errorf("got %+v", l)
	}
}

// One caller cannot use up all event streams.
func TestStreamsOfOneCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, statustest.Night(t))
		o.AnonymousRead = true
		s := server(t, o)
		var streams sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		defer streams.Wait()
		defer stop()
		open := func(from string) int {
			r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/api/v1/events", nil)
			r.Header.Set("Accept", "text/event-stream")
			r.RemoteAddr, r.Host = from, "127.0.0.1"
			w := httptest.NewRecorder()
			streams.Go(func() { s.Handler().ServeHTTP(w, r) })
			synctest.Wait()
			return w.Code
		}
		for i := range maxStreams.PerClient {
			if code := open(fmt.Sprintf("[2001:db8::%x]:1", i)); code != http.StatusOK {
				t.Fatalf("stream %d: %d", i, code)
			}
		}
		if code := open("[2001:db8::ffff]:1"); code != http.StatusServiceUnavailable {
			t.Errorf("one caller has one more: %d", code)
		}
		if code := open("[2001:db8:1::1]:1"); code != http.StatusOK {
			t.Errorf("another caller: %d", code)
		}
	})
}

// Events can be selected by time and by what they are about; of an event about several endpoints only their part is shown.
func TestEventFilter(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10", "198.51.100.11")
	x.Fail(5*time.Minute, "192.0.2.20", "connect: refused", "ams", "fra", "nyc")
	s := serverOf(x)
	for query, want := range map[string]string{
		"":         "lead spec verdicts override/2 verdicts/1",
		"since=6m": "verdicts/1",
		"since=" + statustest.Start.Add(2*time.Minute).UTC().Format(time.RFC3339): "verdicts/1",
		"since=02:16Z":                     "verdicts/1",
		"since=23:59Z":                     "lead spec verdicts override/2 verdicts/1", // yesterday
		"match=198.51.100.11":              "spec verdicts/1 override/1",               // the first answer, too
		"match=api.example.org":            "spec verdicts/4 verdicts/1",
		"match=api.example.org&limit=1":    "verdicts/1",
		"match=api.example.org/192.0.2.21": "spec verdicts/1",
		"match=www.example.org&since=1m":   "",
	} {
		var got []string
		for _, r := range decode[List[explain.Record]](t, get(s, "/api/v1/events?"+query)).Items {
			text := string(r.Event.Kind)
			if n := len(r.Event.Verdicts) + len(r.Event.Overrides); n > 0 && n < 10 {
				text += fmt.Sprintf("/%d", n)
			}
			got = append(got, text)
		}
		if text := strings.Join(got, " "); text != want {
			t.Errorf("%q selects %q, want %q", query, text, want)
		}
	}
	for _, query := range []string{"since=yesterday", "match=no.example.org"} {
		if w := get(s, "/api/v1/events?"+query); w.Code/100 != 4 {
			t.Errorf("%s: status %d", query, w.Code)
		}
	}
}

// The events of a service can still be selected after it was removed.
func TestEventsOfRemovedService(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
	x.Fail(5*time.Minute, "192.0.2.20", "connect: refused", "ams", "fra", "nyc") // of another service
	x.RemoveServices("www.example.org")
	var got []string
	for _, r := range decode[List[explain.Record]](t, get(serverOf(x), "/api/v1/events?match=www.example.org")).Items {
		got = append(got, fmt.Sprintf("%s/%d", r.Event.Kind, len(r.Event.Overrides)))
	}
	if text := strings.Join(got, " "); text != "spec/0 verdicts/0 override/1 spec/0" {
		t.Errorf("selected is %q", text)
	}
}

// Overrides of an endpoint that was removed belong to the events of its service, but not to those of the endpoint that remains.
func TestEventsOfRemovedEndpoint(t *testing.T) {
	x := statustest.NewCluster(t)
	x.Override(time.Minute, "mira", "kernel", rota.ActionDrain, "www.example.org", "198.51.100.10")
	spec := x.Spec()
	for i := range spec.Services {
		if v := &spec.Services[i]; v.Name == "www.example.org." {
			v.Endpoints = slices.DeleteFunc(slices.Clone(v.Endpoints), func(e rota.Endpoint) bool { return e.Address.String() != "198.51.100.11" })
		}
	}
	x.Must(t, state.Event{At: statustest.Start.Add(2 * time.Minute), Kind: state.EventSpec, Actor: "tom", Spec: spec})
	for match, want := range map[string]bool{"www.example.org": true, "198.51.100.11": false} {
		records := decode[List[explain.Record]](t, get(serverOf(x), "/api/v1/events?match="+match)).Items
		if got := slices.ContainsFunc(records, func(r explain.Record) bool { return len(r.Event.Overrides) > 0 }); got != want {
			t.Errorf("%s: the override is listed: %v", match, got)
		}
	}
}

// An edit of the configuration is shown with the selected services only.
func TestFilterEdit(t *testing.T) {
	edit := func(changed, gone string) explain.Record {
		return explain.Record{Event: state.Event{Kind: state.EventSpec, Edit: &state.SpecEdit{
			Services: []rota.Service{statustest.Service(changed, "192.0.2.1"), statustest.Service("cdn.example.net", "192.0.2.2")}, Gone: []rota.Name{rota.MustParseName(gone)},
		}}}
	}
	f := &eventFilter{endpoints: map[rota.EndpointID]bool{}, services: map[rota.Name]bool{"www.example.org.": false}} // false: some of its endpoints
	var got []string
	for _, r := range f.pick([]explain.Record{edit("www.example.org", "old.example.org"), edit("api.example.org", "old.example.org"), edit("api.example.org", "www.example.org")}, 0) {
		got = append(got, eventtext.Summary(r))
	}
	if text := strings.Join(got, "; "); text != "edited www.example.org; edited www.example.org (removed)" {
		t.Errorf("shown is %q", text)
	}
}

// The script of the pages takes 7 seconds of silence for a dead connection, and cannot see comments.
func TestFollowRepeatsItsValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		start := time.Now()
		var got []string
		send := func(text string) bool {
			got = append(got, fmt.Sprint(time.Since(start), " ", strings.TrimSpace(text)))
			return true
		}
		s := Streams{source: options(t, statustest.Night(t)).Source}
		s.follow(ctx, send, func() string { return "same" })
		if want := []string{"0s retry: 1000", "0s data: same", "4s data: same", "8s data: same"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
