package cloudflare

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// TestServe is Cloudflare for docs/start/cloudflare.md and two-servers.md, until it is killed. The variable WWW lists the first addresses of www.
// The mock's zone example.test appears as example.org, and BIND serves its records.
func TestServe(t *testing.T) {
	if _, err := os.Stat("/run/test-boot"); err != nil {
		t.Fatal("run TestWalkthroughs: this changes files of the system")
	}
	f := newFakeCloudflare(t).(*fakeCloudflare)
	clear(f.stored)
	for _, address := range strings.Fields(os.Getenv("WWW")) {
		f.put(f.stored, cfRecord{Name: "www.example.test", Type: "A", Content: address, TTL: cloudflareAuto})
	}
	outward, inward := strings.NewReplacer("example.test", "example.org"), strings.NewReplacer("example.org", "example.test")
	var one sync.Mutex
	t.Fatal(http.ListenAndServeTLS("192.0.2.53:443", "api.crt", "api.key", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		one.Lock()
		defer one.Unlock()
		w.Header().Set("Content-Type", "application/json")
		if r.Header.Get("Authorization") != "Bearer "+f.Secret() {
			f.refuse(w, http.StatusForbidden, 9109, "Invalid access token")
			return
		}
		if r.URL.Path == "/client/v4/zones" { // the token is limited to one zone
			f.list(w, r, []any{map[string]string{"id": "0123", "name": "example.org"}})
			return
		}
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewBufferString(inward.Replace(string(body))))
		reply := httptest.NewRecorder()
		f.ServeHTTP(reply, r)
		if r.Method == http.MethodPost {
			load := exec.Command("bash", "-c", ". /mnt/walkthrough.sh && replace_records")
			load.Stdin = strings.NewReader(outward.Replace(strings.Join(f.Records(""), "\n")) + "\n")
			if out, err := load.CombinedOutput(); err != nil {
				t.Errorf("%v: %s", err, out)
			}
		}
		w.WriteHeader(reply.Code)
		outward.WriteString(w, reply.Body.String())
	})))
}
