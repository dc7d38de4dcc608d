package page

import (
	"cmp"
	"crypto/rand"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// The parameters of the address to which a form leads.
const (
	replyParameter   = "reply"   // the operation is done
	previewParameter = "preview" // nothing has changed yet, or the operation was refused
)

// reply is what a page shows once after a form was sent to it. The zero value is nothing.
type reply struct {
	notice  *notice    // may be nil
	preview *outcome   // may be nil
	form    url.Values // what was typed, if the page shows that form again
	status  int        // 0: OK
}

// redirectToReply reports an operation that is done. The reply has its time, because it may stay while the rest of the
// page is updated.
func (s *Site) redirectToReply(w http.ResponseWriter, r *http.Request, done impact) {
	at := s.now().In(zoneOf(r)).Format("15:04:05 MST")
	result := &notice{Bad: done.trouble, Text: at + ": " + strings.TrimSpace(done.Text), IsSnapshot: !done.staysTrue}
	s.redirect(w, r, replyParameter, reply{notice: result})
}

// redirect sends the browser to the page of the form, which then shows the reply.
func (s *Site) redirect(w http.ResponseWriter, r *http.Request, parameter string, x reply) {
	query := r.URL.Query()
	query.Del(replyParameter)
	query.Del(previewParameter)
	query.Set(parameter, s.replies.put(x))
	to := url.URL{Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: query.Encode()}
	placeOf(r).redirect(w, to.RequestURI())
}

// replies keeps the latest replies until their browsers have followed the redirect. The address has only a random key,
// so that nobody can put words on the page with a link.
type replies struct {
	mu      sync.Mutex
	waiting []keptReply
}

type keptReply struct {
	key string
	reply
}

const mostRepliesKept = 100

func (l *replies) put(x reply) (key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == mostRepliesKept {
		l.waiting = slices.Delete(l.waiting, 0, 1)
	}
	key = rand.Text()
	l.waiting = append(l.waiting, keptReply{key, x})
	return key
}

// take returns the reply that a request names, and gives the request the fields of its form. Each reply is shown once.
func (l *replies) take(r *http.Request) (x reply) {
	key := cmp.Or(r.URL.Query().Get(replyParameter), r.URL.Query().Get(previewParameter))
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.IndexFunc(l.waiting, func(x keptReply) bool { return x.key == key }); i >= 0 {
		x = l.waiting[i].reply
		l.waiting = slices.Delete(l.waiting, i, i+1)
		r.PostForm = x.form
	}
	x.status = cmp.Or(x.status, http.StatusOK)
	return x
}
