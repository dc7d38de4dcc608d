package client

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestAfterLastReplyFollowsTheServersClock(t *testing.T) {
	atServer := time.Date(2001, 2, 3, 4, 5, 6, 900e6, time.UTC)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", atServer.Format(http.TimeFormat))
	}))
	defer server.Close()
	c, err := New(Options{Addr: server.URL, Getenv: func(string) string { return "" }})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Get(t.Context(), "/livez", nil, nil); err != nil {
		t.Fatal(err)
	}
	if lead := c.AfterLastReply().Sub(atServer); lead <= 0 || lead > time.Second {
		t.Errorf("the time is %v after the reply, want up to a second", lead)
	}
}
