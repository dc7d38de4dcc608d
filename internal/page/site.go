package page

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"net/http"
	"path"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
	"github.com/rota-dns/rota/internal/history"
	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/rota/readiness"
)

//go:generate ../../scripts/tool templ generate -path .

//go:embed static
var static embed.FS

// Options configure the pages.
type Options struct {
	API     *api.Server
	History api.History                         // nil: nothing is recorded
	Probe   func(rota.TargetID) readiness.Probe // what this node's last probe of a target found; may be nil
	Node    string
	Version string
	Now     func() time.Time // default time.Now
}

// Site is all pages of a node.
type Site struct {
	api     *api.Server
	history api.History
	probe   func(rota.TargetID) readiness.Probe
	node    string
	version string
	now     func() time.Time
	demo    *Demo // nil: this is no demo
	changed watcher
	replies replies

	overviewTurn chan struct{} // full while an update of the overview is computed
}

// Add adds the pages to the API's server. Call it before the server runs.
func Add(o Options) *Site {
	s := &Site{api: o.API, history: o.History, probe: o.Probe, node: o.Node, version: o.Version, now: o.Now}
	s.overviewTurn = make(chan struct{}, 1)
	if s.now == nil {
		s.now = time.Now
	}
	if s.history == nil {
		s.history = api.StoredHistory{Store: history.New(s.now)}
	}
	if s.probe == nil {
		s.probe = func(rota.TargetID) readiness.Probe { return readiness.Probe{} }
	}
	s.changed.read = s.fingerprint
	s.api.Handle("GET /{$}", auth.AccessRead, s.overview)
	s.api.Handle("GET /dash", auth.AccessRead, s.overview) // rrdnsd's path
	s.api.Handle("GET /services/{name}", auth.AccessRead, s.service)
	s.api.Handle("POST /services/{name}", auth.AccessOperator, s.changeService)
	s.api.Handle("GET /hosts", auth.AccessRead, s.hosts)
	for _, path := range []string{"/hosts/{host}", "/sites/{site}"} {
		s.api.Handle("GET "+path, auth.AccessRead, s.group)
		s.api.Handle("POST "+path, auth.AccessOperator, s.changeGroup)
	}
	s.api.Handle("POST /time-zone", auth.AccessPublic, s.setZone)
	s.api.Handle("GET /what-if", auth.AccessKnown, s.whatIf)
	s.api.Handle("GET /cluster", auth.AccessRead, s.cluster)
	s.api.Handle("POST /cluster", auth.AccessOperator, s.changeCluster)
	s.api.Handle("GET /events", auth.AccessRead, s.events)
	s.api.Handle("GET /incidents/{id}", auth.AccessRead, s.incident)
	s.api.Handle("GET /live", auth.AccessRead, s.live)
	s.api.Handle("GET /heartbeat", auth.AccessRead, s.heartbeat)
	s.api.Handle("GET /badge/{name}", auth.AccessRead, s.badge)
	s.api.Handle("GET /static/{name}", auth.AccessPublic, s.file)
	s.api.Handle("GET /login", auth.AccessPublic, s.loginPage)
	s.api.Handle("POST /login", auth.AccessPublic, s.login)
	s.api.Handle("POST /logout", auth.AccessPublic, s.logout)
	return s
}

// policy lets a page load only files of this server, and send forms only to it. No other site may show it in a frame, so that nobody is led to click
// where they do not want to. An embedded page has no forms, so it may be in a frame.
const (
	policy        = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors "
	policyPage    = policy + "'none'"
	policyInFrame = policy + "*"
)

func (s *Site) render(w http.ResponseWriter, r *http.Request, f *frame, c templ.Component) {
	s.renderStatus(w, r, f, c, http.StatusOK)
}

func (s *Site) renderStatus(w http.ResponseWriter, r *http.Request, f *frame, c templ.Component, status int) {
	var b bytes.Buffer
	if err := c.Render(r.Context(), &b); err != nil {
		http.Error(w, "the page cannot be shown", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", policyPage)
	if f.Embed {
		w.Header().Set("Content-Security-Policy", policyInFrame)
	}
	w.WriteHeader(status)
	_, _ = w.Write(b.Bytes())
}

// statusOf returns the HTTP status of an error of the API.
func statusOf(err error) int {
	var with interface{ GetStatus() int }
	if errors.As(err, &with) {
		return with.GetStatus()
	}
	return http.StatusInternalServerError
}

// fail shows an error of the API as a page.
func (s *Site) fail(w http.ResponseWriter, r *http.Request, err error) {
	s.failWith(w, r, err, statusOf(err))
}

func (s *Site) failWith(w http.ResponseWriter, r *http.Request, err error, status int) {
	f := s.frame(r, "")
	if r.Method == http.MethodPost { // the address of the form may have no page to return to
		f.Path, f.Static = api.LocalPath(r.PostFormValue("next")), true
	}
	f.Title, f.Icon = "Error", "fail"
	s.renderStatus(w, r, f, errorPage(f, heading{Look: lookFailing, Title: "This cannot be shown", Text: err.Error()}), status)
}

// assets are the embedded files that pages load, by name, with their addresses. The address has a hash of the content, so browsers may keep the file.
var assets = func() map[string]string {
	out := map[string]string{}
	list, err := static.ReadDir("static")
	if err != nil {
		panic(err)
	}
	for _, f := range list {
		b, err := static.ReadFile("static/" + f.Name())
		if err != nil {
			panic(err)
		}
		sum := sha256.Sum256(b)
		out[f.Name()] = "/static/" + f.Name() + "?v=" + hex.EncodeToString(sum[:6])
	}
	return out
}()

func asset(name string) string { return assets[name] }

func (s *Site) file(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	h := w.Header()
	h.Set("Cache-Control", "public, max-age=604800")
	if icon := iconFile(strings.TrimSuffix(name, ".svg")); icon != "" && path.Ext(name) == ".svg" {
		h.Set("Content-Type", "image/svg+xml")
		_, _ = w.Write([]byte(icon))
		return
	}
	b, err := static.ReadFile("static/" + name)
	if err != nil {
		h.Set("Cache-Control", "no-store")
		http.Error(w, "no such file", http.StatusNotFound)
		return
	}
	h.Set("Content-Type", map[string]string{".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8"}[path.Ext(name)])
	_, _ = w.Write(b)
}
