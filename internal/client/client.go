package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/config"
	"github.com/rota-dns/rota/internal/rota/settings"
	"github.com/rota-dns/rota/internal/status"
	"github.com/rota-dns/rota/internal/util/clock"
	"github.com/rota-dns/rota/internal/util/exitcode"
	"github.com/rota-dns/rota/internal/util/files"
	"github.com/rota-dns/rota/internal/util/humanize"
	"github.com/rota-dns/rota/internal/util/resolve"
	"github.com/rota-dns/rota/internal/util/text"
)

// Options say which rota is meant, by the flags of a command and its environment.
type Options struct {
	Config  string // --config
	Addr    string // --addr
	DataDir string // --data-dir
	Getenv  func(string) string
	Now     func() time.Time
	Warn    func(text string) // shows what the user has to know about the answers

	ServiceDir string // data directory of the service; empty: the usual one

	DialSocket func(ctx context.Context, path string) (net.Conn, error) // for tests in virtual time; nil: the operating system

	Publishers []settings.PublisherKind // needed to read the configuration, which may name the data directory
}

// Client asks the API of a running rota.
type Client struct {
	Where string                // its address, for people
	Stale func(since time.Time) // called when an answer may be older than the cluster's state; nil: that is not said

	http  *http.Client
	base  string // without a path
	token string
	named bool      // the address was given, not found
	dir   Directory // in which the socket was expected; zero if an address was named

	lastDate atomic.Int64 // the header Date of the last reply that had it, in Unix seconds
}

// quickAnswer is the longest time that a healthy process needs for /livez, also on a busy machine.
const quickAnswer = 2500 * time.Millisecond

// socketBase is the base of a client that speaks to a unix socket.
const socketBase = "http://rota"

const maxReply = 256 << 20 // bytes of an answer

// New makes a client of the address in --addr or ROTA_ADDR, which gets the token, else of the socket in the data directory.
func New(o Options) (*Client, error) {
	c := new(Client)
	addr := cmp.Or(o.Addr, o.Getenv("ROTA_ADDR"))
	c.named = addr != ""
	if addr != "" {
		var err error
		if c.token, err = o.token(); err != nil {
			return nil, err
		}
	} else { // the socket needs no token, and a token is only sent to an address that the user named
		dir, err := o.DataDirectory()
		if err != nil {
			return nil, err
		}
		if dir.Doubt != "" {
			o.Warn(dir.Doubt)
		}
		addr, c.dir = "unix://"+api.FindSocket(dir.Path), dir
	}
	u, err := url.Parse(addr)
	if err != nil {
		u = new(url.URL) // refused below
	}
	hosts := new(resolve.Hosts)
	transport := &http.Transport{
		ResponseHeaderTimeout: 30 * time.Second, TLSHandshakeTimeout: 10 * time.Second,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			return hosts.DialContext(ctx, network, address)
		},
	}
	c.http = &http.Client{Transport: transport}
	c.Where = addr
	switch {
	case u.Scheme == "unix" && u.Host+u.Path != "":
		path := u.Host + u.Path
		c.base, c.Where = socketBase, path
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			if o.DialSocket != nil {
				return o.DialSocket(ctx, path)
			}
			return new(net.Dialer).DialContext(ctx, "unix", path)
		}
	case (u.Scheme == "http" || u.Scheme == "https") && u.Host != "":
		c.base = u.Scheme + "://" + u.Host
		if u.Scheme == "https" {
			if transport.TLSClientConfig, err = o.tls(); err != nil {
				return nil, err
			}
		}
		if u.Scheme == "http" && c.token != "" && !loopback(u.Hostname()) {
			return nil, exitcode.Usagef("--addr %s: a token would travel in clear text; use https", addr)
		}
	default:
		return nil, exitcode.Usagef("--addr %q: want unix:///PATH, http://HOST:PORT or https://HOST:PORT", addr)
	}
	return c, nil
}

// Close closes the idle connections. Only a process that makes ever new clients has to call it.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Servers are the hosts that the client asks, none for a socket: the route to them shows this machine's addresses.
func (c *Client) Servers() []string {
	if u, err := url.Parse(c.base); err == nil && u.Host != "rota" {
		return []string{u.Host}
	}
	return nil
}

// StaleText says since when what is shown may be older than the cluster's state.
func StaleText(since, now time.Time) string {
	return fmt.Sprintf("this node may have missed changes in the cluster since %s (%s)", since.UTC().Format("2006-01-02 15:04:05Z"), humanize.Span(now.Sub(since)))
}

func loopback(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "localhost" || err == nil && a.IsLoopback()
}

// token reads the bearer token from ROTA_TOKEN or the file that ROTA_TOKEN_FILE names; never from a flag, which others could see.
func (o Options) token() (string, error) {
	if t, err := config.SecretIn([]byte(o.Getenv("ROTA_TOKEN"))); err != nil {
		return "", fmt.Errorf("ROTA_TOKEN %w", err)
	} else if t != "" {
		return t, nil
	}
	path := o.Getenv("ROTA_TOKEN_FILE")
	if path == "" {
		return "", nil
	}
	b, err := files.Read(path, maxTokenFile)
	if err != nil {
		return "", fmt.Errorf("ROTA_TOKEN_FILE: %w", err)
	}
	t, err := config.SecretIn(b)
	if err != nil {
		return "", fmt.Errorf("ROTA_TOKEN_FILE: %s %w", path, err)
	}
	return t, nil
}

// maxTokenFile limits the file in ROTA_TOKEN_FILE, in bytes.
const maxTokenFile = 64 << 10

// Problem is an error answer of the API (RFC 9457).
type Problem struct {
	Status int    `json:"status"`
	Title  string `json:"title"`
	Detail string `json:"detail"`
	Code   string `json:"code"`
	Errors []struct {
		Message  string `json:"message"`
		Location string `json:"location"`
	} `json:"errors"`
	Refused []status.FailedBack `json:"refused"` // only of a failback

	later bool // nothing was done, and it may be asked again
}

func (p *Problem) Error() string {
	s := cmp.Or(p.Detail, p.Title, fmt.Sprintf("HTTP status %d", p.Status))
	for _, e := range p.Errors {
		s += fmt.Sprintf("; %s: %s", e.Location, e.Message)
	}
	return s
}

// NotFound reports whether an error is the API's answer that something does not exist.
func NotFound(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Status == http.StatusNotFound
}

func (p *Problem) code() int {
	switch p.Status {
	case http.StatusUnauthorized, http.StatusForbidden:
		return exitcode.Denied
	case http.StatusConflict:
		return exitcode.Held
	case http.StatusServiceUnavailable:
		return exitcode.NoLeader
	case http.StatusBadRequest:
		return exitcode.Usage
	}
	return exitcode.Failed
}

// request sends one request; the caller closes the answer's body. Answers that are no success become errors with an exit code.
func (c *Client) request(ctx context.Context, method, path string, query url.Values, in any, header ...string) (*http.Response, error) {
	if in == nil {
		return c.Send(ctx, method, path, query, nil, 0, header...)
	}
	b, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	return c.Send(ctx, method, path, query, bytes.NewReader(b), int64(len(b)), append(header, "Content-Type", "application/json")...)
}

// Send is request with a body of a given size.
func (c *Client) Send(ctx context.Context, method, path string, query url.Values, body io.Reader, size int64, header ...string) (*http.Response, error) {
	target := c.base + path
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	r, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, err
	}
	r.ContentLength = size
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	if c.token != "" {
		r.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.do(r)
	if errors.Is(err, errSilent) && method != http.MethodGet {
		return nil, exitcode.With(exitcode.NoLeader, fmt.Errorf("%w. The request may still be carried out when the process continues", c.explainSilence()))
	}
	if late := net.Error(nil); method != http.MethodGet && errors.As(err, &late) && late.Timeout() && !errors.As(err, new(*net.OpError)) {
		return nil, exitcode.With(exitcode.NoLeader, fmt.Errorf("%s: not confirmed in time; the request may still be carried out, so check `rota status` and `rota events` before trying again", c.Where))
	}
	if err != nil {
		return nil, c.explainDial(err)
	}
	if since, err := http.ParseTime(resp.Header.Get("Rota-State-Since")); err == nil && c.Stale != nil {
		c.Stale(since)
	}
	if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		c.lastDate.Store(date.Unix())
	}
	if resp.StatusCode < 300 {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	p := &Problem{Status: resp.StatusCode}
	said, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if json.Unmarshal(said, p) != nil && bytes.Contains(said, []byte("HTTP request to an HTTPS server")) { // as net/http says it
		p.Detail = c.Where + ": this port speaks TLS: use https://"
	}
	if bytes.HasPrefix(said, []byte("not ready")) { // /readyz answers with plain text
		p.Detail = text.CleanReason("%s", bytes.TrimSpace(said))
	}
	p.Status, p.later = resp.StatusCode, resp.Header.Get("Retry-After") != ""
	if p.Status == http.StatusUnauthorized {
		return nil, exitcode.With(p.code(), c.explainToken(p))
	}
	return nil, exitcode.With(p.code(), p)
}

// AfterLastReply returns a time just after the last reply, by the clock of the server. Compare the times in replies
// with this time, because the clock of this machine may differ. A proxy may replace the header Date, so its clock has
// to be right.
func (c *Client) AfterLastReply() time.Time {
	seconds := c.lastDate.Load()
	if seconds == 0 {
		return time.Now()
	}
	return time.Unix(seconds+1, 0) // the header has only whole seconds
}

var errSilent = errors.New("the process takes the connection and does not answer")

// do sends a request. Some answers take long, so /livez is asked at the same time, and the request ends when that gives no answer.
func (c *Client) do(r *http.Request) (*http.Response, error) {
	ctx, end := context.WithCancelCause(r.Context())
	var settled atomic.Bool // the answer is there, or will not come
	t := time.AfterFunc(quickAnswer, func() {
		if !c.lives(ctx) && settled.CompareAndSwap(false, true) {
			end(errSilent)
		}
	})
	resp, err := c.http.Do(r.WithContext(ctx))
	t.Stop()
	if settled.CompareAndSwap(false, true) {
		return resp, err // whoever reads the answer needs the context still
	}
	if err == nil {
		_ = resp.Body.Close()
	}
	return nil, errSilent
}

// lives reports whether the process answers /livez.
func (c *Client) lives(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, quickAnswer)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+"/livez", nil)
	if err != nil {
		return true
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return !errors.Is(ctx.Err(), context.DeadlineExceeded) // another error is that of the request itself, too
	}
	_ = resp.Body.Close()
	return true
}

// explainSilence says what to look at when a process takes connections and does not answer.
func (c *Client) explainSilence() error {
	process, look := "its process", "`ps` then shows the state T or D"
	if lock, err := os.ReadFile(filepath.Join(filepath.Dir(c.Where), "lock")); err == nil && c.base == socketBase {
		pid := strings.TrimSpace(string(lock))
		process += " " + pid
		look = fmt.Sprintf("`ps -o stat= -p %s` then shows D (disk) or T (stopped; `kill -CONT %s` resumes it)", pid, pid)
	}
	return fmt.Errorf("%s takes the connection, but does not answer: %s is stopped, or waits for its disk; %s, and the log shows what happened before", c.Where, process, look)
}

// explainToken says how a token is given.
func (c *Client) explainToken(p *Problem) error {
	if c.token != "" {
		return fmt.Errorf("%s: %w; the token comes from ROTA_TOKEN or the file that ROTA_TOKEN_FILE names", c.Where, p)
	}
	return fmt.Errorf("%s: this needs a token (api.tokens in its configuration): put it into ROTA_TOKEN, or into a file and the file's path into"+
		" ROTA_TOKEN_FILE; on the machine itself leave out --addr and the unix socket is used", c.Where)
}

// notRunning is the error if no rota runs on this machine.
type notRunning struct{ error }

// NotRunning reports whether an error says that no rota runs on this machine.
func NotRunning(err error) bool { return errors.As(err, new(notRunning)) }

// explainDial says what to do when nobody answers.
func (c *Client) explainDial(err error) error {
	nobodyListens := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
	switch {
	case errors.Is(err, context.Canceled):
		return err
	case nobodyListens && c.dir.WhyGuessed() != nil:
		return fmt.Errorf("no rota runs with data directory %s, which may be the wrong directory: %w; name the right directory with --data-dir",
			filepath.Dir(c.Where), c.dir.WhyGuessed())
	case nobodyListens && !c.named:
		return notRunning{fmt.Errorf("no rota runs with data directory %s: start it with `%s`, or select another node with --data-dir or --addr; if it has just been started, try again in a few seconds", filepath.Dir(c.Where), startCommand(filepath.Dir(c.Where)))}
	case nobodyListens:
		return fmt.Errorf("nobody answers at %s: start rota there with `rota run`, or select another node with --addr", c.Where)
	case errors.Is(err, fs.ErrPermission):
		return exitcode.With(exitcode.Denied, fmt.Errorf("%s may be used by its owner and group only: use sudo, or --addr with a token", c.Where))
	}
	if untrusted := c.explainCertificate(err); untrusted != nil {
		return untrusted
	}
	var dial *net.OpError
	if t := net.Error(nil); errors.Is(err, errSilent) || errors.As(err, &t) && t.Timeout() && !errors.As(err, &dial) {
		return c.explainSilence()
	}
	var u *url.Error
	if errors.As(err, &u) {
		err = u.Err
	}
	return fmt.Errorf("%s: %w", c.Where, err)
}

// Raw returns an answer's bytes.
func (c *Client) Raw(ctx context.Context, path string, query url.Values) ([]byte, error) {
	resp, err := c.request(ctx, http.MethodGet, path, query, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	return io.ReadAll(io.LimitReader(resp.Body, maxReply))
}

// Get reads the answer of a path into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	return c.Call(ctx, http.MethodGet, path, query, nil, out)
}

// Call sends a request, with in as its body in JSON unless that is nil, and reads the answer into out, unless that is nil.
func (c *Client) Call(ctx context.Context, method, path string, query url.Values, in, out any) error {
	resp, err := c.request(ctx, method, path, query, in)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxReply)).Decode(out); err != nil {
		return exitcode.With(exitcode.Failed, fmt.Errorf("%s%s sent an answer that this version of the command cannot read: %w", c.Where, path, err))
	}
	return nil
}

// restartWithin is how long a command that waits goes on while nobody answers, or nobody can order anything: a node may be restarted meanwhile.
const restartWithin = time.Minute

// OrderThroughRestart gives an order again for a command that waits, while nobody can take it.
func OrderThroughRestart(ctx context.Context, order func() error) error {
	for begun := time.Now(); ; {
		err := order()
		p, answered := errors.AsType[*Problem](err)
		if !answered || !p.later || time.Since(begun) > restartWithin || clock.Pause(ctx, time.Second, nil) != nil {
			return err
		}
	}
}

// GetThroughRestart is Get, and asks again while no node answers.
func (c *Client) GetThroughRestart(ctx context.Context, path string, query url.Values, out any) error {
	for begun := time.Now(); ; {
		err := c.Get(ctx, path, query, out)
		p, answered := errors.AsType[*Problem](err)
		if err == nil || answered && p.Status != http.StatusServiceUnavailable || time.Since(begun) > restartWithin || ctx.Err() != nil {
			return err
		}
		if e := clock.Pause(ctx, time.Second, nil); e != nil {
			return err
		}
	}
}

// Follow reads an event stream and calls f with each event until ctx ends, the stream breaks or f fails.
func (c *Client) Follow(ctx context.Context, query url.Values, last string, f func(id string, data []byte) error) error {
	header := []string{"Accept", "text/event-stream"}
	if last != "" {
		header = append(header, "Last-Event-ID", last)
	}
	resp, err := c.request(ctx, http.MethodGet, "/api/v1/events", query, nil, header...)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 64<<20)
	var id string
	var data []byte
	for lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case lines.Text() == "" && data != nil:
			if err := f(id, data); err != nil {
				return err
			}
			data = nil
		case field == "id":
			id = value
		case field == "data":
			data = []byte(value)
		}
	}
	if err := lines.Err(); err != nil && ctx.Err() == nil {
		return &brokenStream{fmt.Errorf("%s: the event stream broke off: %w", c.Where, err)}
	}
	return nil
}

// brokenStream is a stream that ended in the middle; it can be resumed.
type brokenStream struct{ error }

// Author is the name of the user who gives the command, also when sudo or doas made him root.
func Author() string {
	if os.Geteuid() == 0 {
		if name := cmp.Or(os.Getenv("SUDO_USER"), os.Getenv("DOAS_USER")); name != "" {
			return name
		}
	}
	u, err := user.Current()
	if err != nil {
		return ""
	}
	return u.Username
}

// Query returns the parameters that are not empty.
func Query(parameters map[string]string) url.Values {
	q := url.Values{}
	for key, value := range parameters {
		if value != "" {
			q.Set(key, value)
		}
	}
	return q
}

// Optional reads a path that not every node has; nil: this one does not.
func Optional[T any](ctx context.Context, c *Client, path string, query url.Values) (*T, error) {
	var out T
	err := c.Get(ctx, path, query, &out)
	if NotFound(err) {
		return nil, nil
	}
	return &out, err
}

// Proof reads what name servers answer as seen from outside; nil: they are not asked.
func (c *Client) Proof(ctx context.Context) (*status.Proof, error) {
	return Optional[status.Proof](ctx, c, "/api/v1/proof", nil)
}

// Cluster reads how the cluster stands; nil: the node is of none.
func (c *Client) Cluster(ctx context.Context) (*status.ClusterStatus, error) {
	return Optional[status.ClusterStatus](ctx, c, "/api/v1/cluster", nil)
}

// FollowEvents calls show with each event until ctx ends; a stream that breaks is resumed.
func (c *Client) FollowEvents(ctx context.Context, q url.Values, show func([]byte) error) error {
	last := ""
	for {
		err := c.Follow(ctx, q, last, func(id string, data []byte) error {
			last = id
			return show(data)
		})
		var broken *brokenStream
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && (last == "" || !errors.As(err, &broken)):
			return err
		}
		if clock.Pause(ctx, time.Second, nil) != nil {
			return nil
		}
	}
}
