package kube

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rota-dns/rota/internal/util/text"
)

// RequestError explains why a request to the API server failed.
type RequestError struct {
	Status    int           // of HTTP; 0: no answer
	Denied    bool          // the account lacks a right
	Transient bool          // it may work later without help
	InDoubt   bool          // the request may have been carried out, or may still be
	After     time.Duration // how long the API server wants no further request
	Text      string
	Advice    string
}

// Error returns the text and the advice.
func (e *RequestError) Error() string {
	if e.Advice == "" {
		return e.Text
	}
	return e.Text + "; " + e.Advice
}

// requestError returns nil, ErrChanged or a *RequestError for an error of client-go. writes is true for requests that change something; right is what
// they need.
func requestError(err error, writes bool, right string) error {
	if err == nil {
		return nil
	}
	if writes && (apierrors.IsConflict(err) || apierrors.IsNotFound(err) || apierrors.IsAlreadyExists(err)) {
		return ErrChanged
	}
	e := &RequestError{Text: text.CleanReason("%v", err)}
	status, ok := errors.AsType[*apierrors.StatusError](err)
	if !ok {
		e.Transient, e.InDoubt, e.Advice = true, writes, "check that the API server can be reached from here"
		if errors.Is(err, context.DeadlineExceeded) {
			e.Text = "the API server did not answer in time"
		}
		return e
	}
	e.Status = int(status.Status().Code)
	if seconds, ok := apierrors.SuggestsClientDelay(err); ok {
		e.After = time.Duration(seconds) * time.Second
	}
	switch {
	case e.Status == http.StatusUnauthorized:
		e.Denied, e.Transient, e.Advice = true, true, "check the token or certificate with which rota logs in; just after a restart of the API server this may be over soon"
	case apierrors.IsForbidden(err) && strings.Contains(err.Error(), " cannot "): // otherwise an admission controller refuses this object
		e.Denied, e.Transient = true, true
		e.Advice = "add the right " + right + " to the role of rota's account; just after a restart of the API server this may be over soon"
	case e.Status == http.StatusTooManyRequests:
		e.Transient, e.Advice = true, "the API server has too much to do"
	case e.Status >= 500 || apierrors.IsTimeout(err):
		e.Transient, e.InDoubt, e.Advice = true, writes, "see the log of the API server"
	default:
		e.Advice = "see who refuses it: the API server, or an admission controller of the cluster"
	}
	return e
}
