package page

import (
	"net/http"
	"strings"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

type login struct {
	Notice *notice
	Next   string // path of the page to show afterwards
	Code   string // from `rota login`
	Text   string
}

func (s *Site) loginPage(w http.ResponseWriter, r *http.Request) {
	p := &login{Next: api.LocalPath(r.FormValue("next")), Code: r.FormValue("code")}
	if r.FormValue(api.RefusedFormParameter) != "" {
		p.Notice = refusedFormNotice(api.CallerOf(r.Context()))
	}
	if err := s.api.Auth.CheckLoginCode(p.Code); err != nil && p.Code != "" {
		p.Code, p.Notice = "", loginRefusal(err)
	}
	s.showLogin(w, r, p, http.StatusOK)
}

func loginRefusal(err error) *notice { return &notice{Bad: true, Text: capitalized(err.Error())} }

// refusedFormNotice tells the sender of a form that it had no effect. The page itself explains the other causes.
func refusedFormNotice(c api.Caller) *notice {
	if role := max(c.Session, c.Role); role == auth.RoleViewer && (c.ByProxy || c.Session == role) {
		const text = "Nothing was changed, because the role viewer may only read. Sign in as an operator, and repeat the action."
		return &notice{Bad: true, Text: text}
	}
	cause := ""
	if c.Session == auth.RoleNone && !c.ByProxy && c.WhyNoRole == "" {
		cause = ", because your browser session has ended. A session ends after 12 hours, and when rota restarts"
	}
	return &notice{Bad: true, Text: "Nothing was changed" + cause + ". Sign in, and repeat the action."}
}

func (s *Site) showLogin(w http.ResponseWriter, r *http.Request, p *login, status int) {
	f := s.frame(r, "")
	f.Title, f.Icon = "Sign in", "unknown"
	f.IsLogin = true
	if p.Text = "Sign in with a token to make changes. The token's role decides what you may change."; !auth.AccessRead.Allows(f.Caller.Role) {
		p.Text = "You need to sign in to see these pages."
	}
	if f.onlyReads() {
		p.Text = "This page is read-only, because you did not open it from a page where you were signed in. Sign in again to make changes."
	}
	if why := f.Caller.WhyNoRole; why != "" {
		p.Text = why + " You can also sign in with a token."
	}
	if p.Code != "" {
		p.Text = "This link signs you in without a token. It works only once."
	}
	s.renderStatus(w, r, f, loginPage(f, p), status)
}

// login signs a browser in. It is a POST, also with a code from an address, because programs that only look at an address would use the code up.
func (s *Site) login(w http.ResponseWriter, r *http.Request) {
	next, code := api.LocalPath(r.PostFormValue("next")), r.PostFormValue("code")
	if err := s.api.Auth.CheckForm(r); err != nil { // the code is still valid, and the new form can be sent
		s.showLogin(w, r, &login{Next: next, Code: code, Notice: &notice{Bad: true, Text: err.Error()}}, statusOf(err))
		return
	}
	to := placeOf(r)
	var err error
	if code != "" {
		to.Tab, err = s.api.Auth.SignInByCode(w, r, code)
	} else {
		to.Tab, err = s.api.Auth.SignIn(w, r, strings.TrimSpace(r.PostFormValue("token")))
	}
	if err != nil {
		s.showLogin(w, r, &login{Next: next, Notice: loginRefusal(err)}, statusOf(err))
		return
	}
	to.redirect(w, next)
}

func (s *Site) logout(w http.ResponseWriter, r *http.Request) {
	hasSession := api.CallerOf(r.Context()).Session != auth.RoleNone // the form of an ended session has an old token
	if err := s.api.Auth.CheckForm(r); err != nil && hasSession {
		s.fail(w, r, err)
		return
	}
	s.api.Auth.SignOut(w, r)
	place{Root: api.Root(r)}.redirect(w, "/")
}
