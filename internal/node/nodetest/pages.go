package nodetest

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

var hiddenFormField = regexp.MustCompile(`<input type="hidden" name="([^"]+)" value="([^"]*)"`)

// NoticeOfPage finds the reply to a form.
var NoticeOfPage = regexp.MustCompile(`(?s)<div class="result[ "].*?</div>`)

// Page returns a web page of the node.
func (m *Node) Page(path string) string {
	_, page := m.Reply(http.MethodGet, path, "", "")
	return string(page)
}

// PressButton sends the form of a button with further fields, and returns the next page.
func (m *Node) PressButton(path, page, button, more string) string {
	m.Cluster.T.Helper()
	before, _, found := strings.Cut(page, ">"+button+"</button>")
	if !found {
		m.Cluster.T.Fatalf("%s has no button %q:\n%s", path, button, page)
	}
	form, err := url.ParseQuery(more)
	m.Cluster.Must(err)
	for _, field := range hiddenFormField.FindAllStringSubmatch(before[strings.LastIndex(before, "<form"):], -1) {
		form.Set(field[1], html.UnescapeString(field[2]))
	}
	_, next := m.Reply(http.MethodPost, path, "application/x-www-form-urlencoded", form.Encode())
	return string(next)
}
