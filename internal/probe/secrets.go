package probe

import (
	"bytes"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rota-dns/rota/internal/rota"
	"github.com/rota-dns/rota/internal/util/text"
)

// Limits for secrets.
const (
	secretAge     = time.Second // how long a secret is used before it is read again
	maxSecrets    = 1024        // places in the cache
	maxCredential = 4 << 10     // bytes of a password or a token
)

// secretCache keeps secrets for a second, so that a file is not read again for each of a thousand targets. It also
// keeps errors.
type secretCache struct {
	read func(rota.SecretSource) ([]byte, error) // nil: no secrets are read

	mu     sync.Mutex
	values map[rota.SecretSource]*secretValue
}

// secretValue is the last result of reading a place.
type secretValue struct {
	mu    sync.Mutex
	value []byte
	err   error
	at    time.Time
}

func newSecretCache(read func(rota.SecretSource) ([]byte, error)) *secretCache {
	return &secretCache{read: read, values: map[rota.SecretSource]*secretValue{}}
}

// get returns the secret at a place. The caller must not change it.
func (s *secretCache) get(at rota.SecretSource) ([]byte, error) {
	if s.read == nil {
		return nil, errors.New("no secrets are read here")
	}
	s.mu.Lock()
	v := s.values[at]
	if v == nil {
		if len(s.values) >= maxSecrets {
			clear(s.values)
		}
		v = &secretValue{}
		s.values[at] = v
	}
	s.mu.Unlock()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.at.IsZero() || time.Since(v.at) >= secretAge {
		v.value, v.err = s.read(at)
		v.at = time.Now()
	}
	return v.value, v.err
}

// authorization returns the value of the Authorization field: Basic (RFC 7617) or Bearer (RFC 6750). It is empty if the
// check has no auth. It also adds the credential to the secrets that redact hides.
func (r *run) authorization() (string, *finding) {
	a := &r.plan.check.Auth
	if a.Secret == "" {
		return "", nil
	}
	refuse := func(format string, args ...any) (string, *finding) {
		f := missingLocally(format, args...)
		return "", &f
	}
	b, err := r.p.secret(a.Secret)
	text, _, problem := text.SecretValue(string(b))
	switch {
	case err != nil:
		return refuse("auth: %v", err)
	case problem != "":
		return refuse("auth: secret %s %s", a.Secret, problem)
	case text == "":
		return refuse("auth: secret %s is empty", a.Secret)
	case len(text) > maxCredential:
		return refuse("auth: secret %s is longer than %d bytes", a.Secret, maxCredential)
	case !isFieldValue(text):
		return refuse("auth: secret %s has a control character; a password or a token is one line", a.Secret)
	case a.User == "" && !isBearerToken(text):
		return refuse("auth: secret %s is no bearer token, which has letters, digits and -._~+/ only, and = at its end; for a password name its user", a.Secret)
	}
	scheme, credential := "Bearer ", text
	if a.User != "" {
		scheme, credential = "Basic ", base64.StdEncoding.EncodeToString([]byte(a.User+":"+text))
	}
	r.credential = []secretPattern{newSecretPattern(credential), newSecretPattern(text)}
	r.secrets = slices.Concat(r.secrets, r.credential)
	return scheme + credential, nil
}

// isBearerToken reports whether s is a b64token of RFC 6750 §2.1.
func isBearerToken(s string) bool {
	s = strings.TrimRight(s, "=")
	for _, c := range []byte(s) {
		if !('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~+/", c) >= 0) {
			return false
		}
	}
	return s != ""
}

// checkWithSecrets is a check with its secrets filled in, and the texts that were read for it.
type checkWithSecrets struct {
	texts []string
	check *compiledCheck
}

// readSentSecrets reads the secrets that the check sends and sets r.plan to a plan that contains them. A secret that
// cannot be read or sent is a failure of this machine.
func (r *run) readSentSecrets() *finding {
	c := r.plan.check
	c.Header = slices.Clone(c.Header)
	refuse := func(format string, args ...any) *finding {
		f := missingLocally(format, args...)
		return &f
	}
	var texts []string
	take := func(key, name string, at *rota.SecretSource, into *string) *finding {
		if *at == "" {
			return nil
		}
		b, err := r.p.secret(*at)
		if err != nil {
			return refuse("%s: %v", name, err)
		}
		text := string(b)
		if key != "send" { // only send keeps white space, such as the end of a line
			text = string(bytes.TrimSpace(b))
		}
		if text == "" {
			return refuse("%s: %s is empty", name, *at)
		}
		if why := rota.SentTextProblem(key, text); why != "" {
			return refuse("%s: %s %s", name, *at, why)
		}
		texts = append(texts, text)
		*at, *into = "", text
		return nil
	}
	for i := range c.Header {
		h := &c.Header[i]
		if bad := take("header", "header "+h.Name, &h.From, &h.Value); bad != nil {
			return bad
		}
	}
	for _, x := range []struct {
		key  string
		at   *rota.SecretSource
		into *string
	}{{"path", &c.PathFrom, &c.Path}, {"data", &c.DataFrom, &c.Data}, {"send", &c.SendFrom, &c.Send}} {
		if bad := take(x.key, x.key, x.at, x.into); bad != nil {
			return bad
		}
	}
	now := r.plan.withSecrets.Load()
	if now == nil || !slices.Equal(now.texts, texts) {
		now = &checkWithSecrets{texts, compileCheck(c)}
		now.check.once = r.plan.once
		for _, text := range texts {
			if s := strings.TrimSpace(text); s != "" {
				now.check.secrets = append(now.check.secrets, newSecretPattern(s))
			}
		}
		r.plan.withSecrets.Store(now)
	}
	plan := now.check.planFor(r.plan.configured)
	plan.allGroupsSince = r.plan.allGroupsSince
	r.plan, r.secrets = plan, plan.secrets
	return nil
}
