package page

import (
	"net/url"
	"strconv"
	"time"

	"github.com/rota-dns/rota/internal/api"
	"github.com/rota-dns/rota/internal/api/auth"
)

// frame is what all pages have in common.
type frame struct {
	place
	Title    string // in the browser's tab, after which comes the program's name
	Icon     string // of the browser's tab
	Path     string // of this page, with its query
	Section  string // path of the link at the top that leads here
	Name     string // of the node; empty for callers who may not read
	Node     string
	Version  string
	Now      time.Time // in the reader's time zone
	Caller   api.Caller
	Operates bool   // the caller may change something
	Form     string // has to come back with each form
	Seen     string // what the stream of changes said when the page was made
	Static   bool   // it is costly to make, so no script loads it again
	IsLogin  bool   // it has the form for signing in, and so needs no link to it
	Embed    bool   // shown inside another page: without navigation and forms
}

type pageLink struct {
	Path, Text string
	Here       bool
}

func (f *frame) links() []pageLink {
	links := []pageLink{
		{Path: "/", Text: "Services"},
		{Path: "/hosts", Text: "Hosts"},
		{Path: "/cluster", Text: "Cluster"},
		{Path: "/events", Text: "Events"},
	}
	for i := range links {
		links[i].Here = links[i].Path == f.Section
	}
	return links
}

// shownBy names the node, for callers who may know it.
func (f *frame) shownBy() string {
	if f.Node == "" {
		return ""
	}
	return ", shown by " + f.Node
}

// signIn returns the address of the form for signing in, which leads back here.
func (f *frame) signIn() string { return f.file("/login?next=" + url.QueryEscape(f.Path)) }

func (f *frame) signedIn() bool { return f.Caller.Session != auth.RoleNone || f.Caller.ByProxy }

// onlyReads reports whether the session could change something if the address of the page had its secret.
func (f *frame) onlyReads() bool { return auth.AccessOperator.Allows(f.Caller.Session) && f.Tab == "" }

// heading is the headline of a page.
type heading struct {
	Look        look
	Tone        tone
	Title, Text string
	Named       bool // the title names a service
	Sums        []sum
}

// sum is a number that is seen from far away.
type sum struct{ What, Value string }

// notice is the result of an action.
type notice struct {
	Bad  bool
	Text string
}

func (s strip) viewBox() string { return "0 0 " + strconv.Itoa(s.Steps) + " 12" }
