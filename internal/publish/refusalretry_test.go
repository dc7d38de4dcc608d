package publish

import (
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/provider"
)

func TestOnlyNewRefusalsAreRetriedAtOnce(t *testing.T) {
	zone, name := provider.Reason{Code: provider.CodeDenied}, provider.Reason{Code: provider.CodeRefused, Name: "www.example.test."}
	var r refusalRetry
	for _, step := range []struct {
		what   string
		reason provider.Reason
		again  bool
	}{
		{"the first refusal", zone, true},
		{"another one in the retry", name, false},
		{"the same after a pause", name, false},
		{"another one after a pause", zone, true},
		{"no refusal", provider.Reason{Code: provider.CodeUnreachable}, false},
		{"the DNS asks for a pause", provider.Reason{Code: provider.CodeDenied, After: time.Minute}, false},
	} {
		if again := r.after([]*provider.Reason{&step.reason}); again[&step.reason] != step.again {
			t.Errorf("%s: want %v", step.what, step.again)
		}
	}
}

func TestRefusedNameKeepsTheWords(t *testing.T) {
	r := provider.Reason{Code: provider.CodeRefused, Text: "locked by ticket 7"}
	if rewordAsRefusedName(&r); !strings.HasSuffix(r.Text, ": locked by ticket 7") {
		t.Error(r.Text)
	}
}
