package api

import (
	"context"
	"crypto/subtle"
	"net/http"
)

// FormToken returns the value for the field "form" of a form on a page for this caller. Another site cannot know it, so that it cannot send the form in the
// caller's name. It is random: one for each session, and one for all callers that have no role of a session. See CheckForm.
func (s *Server) FormToken(ctx context.Context) string {
	if c := callerOf(ctx); c.hasTab {
		return c.session.form
	}
	return s.form
}

// CheckForm reads the form of a request. It returns an error for people if its field "form" is not the FormToken of the caller, for example because the
// caller has signed in again since the page was loaded.
func (s *Server) CheckForm(r *http.Request) error {
	if err := r.ParseForm(); err != nil {
		return problem(http.StatusBadRequest, "the form cannot be read: %v", err)
	}
	if subtle.ConstantTimeCompare([]byte(r.PostForm.Get("form")), []byte(s.FormToken(r.Context()))) != 1 {
		return problem(http.StatusForbidden, "nothing was changed, because this page was loaded before you signed in, before rota started, or from another node: load it again")
	}
	return nil
}
