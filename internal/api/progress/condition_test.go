package progress

import "testing"

var numbersOfConditions = map[string]string{ // empty: it is refused
	"/connections < 5":     "/connections",
	" /a/0<=1.5 ":          "/a/0",
	"/open files == 0":     "/open files",
	"cpu < 10%":            "cpu",
	`open{port!="22"} < 5`: `open{port!="22"}`,
	`open{port!="22"}`:     "",
	"/connections = 5":     "",
	"/connections < five":  "",
	"< 5":                  "",
}

func TestParseCondition(t *testing.T) {
	for text, want := range numbersOfConditions {
		c, err := ParseCondition(text)
		if (err != nil) != (want == "") || err == nil && c.Number != want {
			t.Errorf("%q: got %+v, %v; want %q", text, c, err, want)
		}
	}
}

// What is accepted means the same when it is written again.
func FuzzParseCondition(f *testing.F) {
	for text := range numbersOfConditions {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseCondition(text)
		if err != nil {
			return
		}
		if again, err := ParseCondition(c.Number + " " + c.limit); err != nil || again != c {
			t.Errorf("%+v became %+v, %v", c, again, err)
		}
	})
}
