package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/node/direct"
)

// The output of `rota config show --effective` means the same in another folder. What it hides is refused, and never taken for the secret.
func TestEffectiveElsewhere(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := os.WriteFile("k", []byte("key ddns { algorithm hmac-sha512; secret \"c2VjcmV0c2VjcmV0\"; };"), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"{file: k}": "is fine", "{algorithm: hmac-sha512, secret: c2VjcmV0c2VjcmV0}": "has ***, which is written where a secret was hidden",
	} {
		text = "keys: {k: " + text + "}\npublish: {b: {type: rfc2136, servers: 192.0.2.1, key: k}}\nservices: {www.example.org: {endpoints: [192.0.2.1], publish: b}}\n"
		saved := filepath.Join(t.TempDir(), "saved.yaml")
		if err := os.WriteFile("rota.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, errs bytes.Buffer
		a := &app{out: &out, err: &errs, now: time.Now, once: direct.ProbeOnce, getenv: func(string) string { return "" }}
		if code := a.main(t.Context(), []string{"config", "show", "--effective", "rota.yaml"}); code != 0 || strings.Contains(errs.String(), "***") != strings.Contains(want, "***") {
			t.Fatalf("code %d, %s", code, &errs)
		}
		if err := os.WriteFile(saved, out.Bytes(), 0o600); err != nil {
			t.Fatal(err)
		}
		out.Reset()
		if a.main(t.Context(), []string{"validate", saved}); !strings.Contains(out.String()+errs.String(), want) {
			t.Errorf("%s: %s%s, want %s", text, &out, &errs, want)
		}
	}
}
