package firststeps

import (
	"regexp"
	"strings"
	"unicode"
)

// pageText is what a visitor reads on a page.
type pageText struct {
	title string
	words map[string]bool // in lower case, without those that change by themselves
}

var (
	titleElement = regexp.MustCompile(`(?is)<title[^>]*>(.*?)</title>`)
	// The end may be missing, because only the start of a page is read.
	invisible = regexp.MustCompile(`(?is)<script\b.*?(</script>|$)|<style\b.*?(</style>|$)|<!--.*?(-->|$)|<[^>]*(>|$)|&#?\w+;`)
)

func textOfPage(body string) pageText {
	out := pageText{words: map[string]bool{}}
	if m := titleElement.FindStringSubmatch(body); m != nil {
		out.title = strings.ToLower(strings.Join(strings.Fields(m[1]), " "))
	}
	separates := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.", r)
	}
	for _, word := range strings.FieldsFunc(invisible.ReplaceAllString(body, " "), separates) {
		word = strings.Trim(word, "-_.")
		changes := strings.ContainsFunc(word, unicode.IsDigit) // as times, counters, tokens and most server names do
		if word != "" && !changes {
			out.words[strings.ToLower(word)] = true
		}
	}
	return out
}

// differsFrom guesses whether two pages belong to different sites. Pages of one site may differ in a few words, such as
// the server's name. They may also differ in most words, as rotating articles do, but then have the same title.
func (p pageText) differsFrom(other pageText) bool {
	const fewWords = 2
	if p.title != "" && p.title == other.title {
		return false
	}
	shared := 0
	for word := range p.words {
		if other.words[word] {
			shared++
		}
	}
	most := max(len(p.words), len(other.words))
	hasTitle := p.title != "" || other.title != ""
	if hasTitle && most > 1 && shared == 0 { // such as a short notice, or the empty page of a crashed application
		return true
	}
	return most-shared > fewWords && 3*shared < most
}

// defaultTitles match the titles of the pages that web servers show before a site is installed.
var defaultTitles = []struct {
	software string
	title    *regexp.Regexp
}{
	{"nginx", regexp.MustCompile(`^(welcome to nginx( on \w+)?!|test page for the nginx http server.*)$`)},
	{"OpenResty", regexp.MustCompile(`^welcome to openresty!$`)},
	{"Apache", regexp.MustCompile(`^(apache2 \w+ default page.*|it works! apache httpd|test page for the apache http server.*)$`)},
	{"Caddy", regexp.MustCompile(`^caddy works!$`)},
	{"IIS", regexp.MustCompile(`^iis windows( server)?$`)},
	{"its web server", regexp.MustCompile(`^(test page for the http server on .*|http server test page.*)$`)},
}

// defaultPageOf returns the web server whose welcome page this is, or "".
func (p pageText) defaultPageOf() string {
	for _, d := range defaultTitles {
		if d.title.MatchString(p.title) {
			return d.software
		}
	}
	if len(p.words) == 2 && p.words["it"] && p.words["works"] { // older versions have no title
		return "Apache"
	}
	return ""
}
