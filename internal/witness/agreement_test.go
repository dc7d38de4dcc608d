package witness

import (
	"testing"
	"testing/synctest"
	"time"
)

// The servers that have the wanted answer are counted without further queries, also when something else is wanted.
func TestAgreements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, _ := pair(w, before()...)
		wanted := expect(set("www.example.test", 300, "192.0.2.1", "192.0.2.2"))
		wit, _, end := watchIn(t, w, subject(wanted))
		defer end()
		look := func(what string, servers, agreeing int) {
			t.Helper()
			synctest.Wait()
			if got, want := wit.Agreement("www.example.test."), (Agreement{Servers: servers, Agreeing: agreeing}); got != want {
				t.Errorf("%s: %+v, want %+v", what, got, want)
			}
		}
		time.Sleep(time.Minute)
		look("both are right", 2, 2)

		wit.Set([]Subject{subject(expect(set("www.example.test", 300, "192.0.2.1")))})
		look("none was asked since another answer is wanted", 2, 0)
		w.change(func() { a.records, a.serial = after(), 2 })
		time.Sleep(2 * DefaultEvery)
		look("one has the new answer", 2, 1)

		wit.Set([]Subject{subject(expect(set("new.example.test", 300, "192.0.2.1")))})
		synctest.Wait()
		if got := wit.Agreement("new.example.test."); got != (Agreement{}) {
			t.Errorf("of a name that nobody was asked for: %v", got)
		}
	})
}
