package main

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWait(t *testing.T) {
	done := func(fields string) string { return `200 {"done": true, "exists": true, ` + fields + `}` }
	const booting = `200 {"exists": true, "text": "b is not up yet"}`
	replaced := done(`"ttl": 5, "answer": ["b"], "endpoints": ["b", "standby"]`)
	for _, c := range []struct {
		what, wait string
		answers    script
		took       time.Duration
		err        string
	}{
		{"the default asks nothing", "", script{"500"}, 0, ""},
		{"answered ignores caches", waitAnswered, script{booting, replaced}, askEvery, ""},
		{"the former TTL counts", waitMoved, script{booting, replaced}, askEvery + 31*time.Second, ""},
		{"an addition", waitMoved, script{done(`"answer": ["a", "b"], "endpoints": ["a", "b", "standby"]`)}, 0, ""},
		{"a new priority", waitMoved, script{done(`"answer": ["standby"], "endpoints": ["a", "standby"]`)}, 31 * time.Second, ""},
		{"a standby may have just served", waitMoved, script{done(`"answer": ["a"], "endpoints": ["a"]`)}, 31 * time.Second, ""},
		{"rota has seen a longer TTL", waitMoved, script{done(`"cached_for_ns": 60000000000`)}, 61 * time.Second, ""},
		{"the TTL is too long", waitMoved, script{done(`"ttl": 3600`)}, 0, "another 1h0m1s"},
		{"it never comes up", waitMoved, script{booting}, 10 * time.Minute, "b is not up yet"},
		{"a mistyped domain", waitAnswered, script{`200 {"failed": true, "text": "no zone"}`}, 0, "no zone"},
		{"deleted meanwhile", waitAnswered, script{`200 {"done": true}`}, 0, "somebody has deleted"},
	} {
		synctest.Test(t, func(t *testing.T) {
			client := clientFor(t, "http://rota.invalid", "")
			client.http.Transport = &c.answers
			x := &change{Wait: c.wait, Before: snapshot{TTL: 30, Answer: []string{"a"}, Endpoints: []string{"a", "standby"}}}
			begun := time.Now()
			err := client.finish(t.Context(), subject{service: "www"}, x)
			if (err == nil) != (c.err == "") || !strings.Contains(fmt.Sprint(err), c.err) {
				t.Errorf("%s: got the error %v, want %q", c.what, err, c.err)
			}
			if took := time.Since(begun); took != c.took {
				t.Errorf("%s: took %v, want %v", c.what, took, c.took)
			}
		})
	}
}
