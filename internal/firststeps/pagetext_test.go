package firststeps

import "testing"

func TestWhichPagesDiffer(t *testing.T) {
	const shop = "<h1>Bakery</h1><p>We sell fresh bread and cakes every day."
	for _, c := range []struct {
		a, b   string
		differ bool
	}{
		{"alpha", "beta", false},
		{"main server", "standby machine", false},
		{"web1 Sat Jan 2 12:00:01 9f86d081", "web2 Sat Jan 2 12:00:02 60303ae2", false},
		{`{"host": "alpha", "token": "qwertz", "role": "primary"}`, `{"host": "beta", "token": "asdfgh", "role": "replica"}`, false},
		{shop + `<input value="aa bb cc"><script>dd ee ff</script>`, shop + `<input value="gg hh ii"><script>jj kk ll`, false},
		{"<script>one two three four</script>", "<script>five six seven eight</script>", false},
		{"<title>Quotes</title>To be or not to be, said he", "<title>Quotes</title>All that glitters is seldom gold", false},
		{"<title>Bakery on alpha</title>" + shop, "<title>Bakery on beta</title>" + shop, false},
		{shop, "", true},
		{shop, "<title>Index of /</title><h1>Index of /</h1>", true},
		{shop, "This domain is for sale", true},
	} {
		if got := textOfPage(c.a).differsFrom(textOfPage(c.b)); got != c.differ {
			t.Errorf("%q and %q differ: %v", c.a, c.b, got)
		}
	}
}

func TestWelcomePages(t *testing.T) {
	for page, want := range map[string]string{
		"<title>Welcome to nginx!</title>":                                    "nginx",
		"<title>Welcome to nginx on Debian!</title>":                          "nginx",
		"<TITLE>\n Apache2 Ubuntu Default Page: It works</TITLE>":             "Apache",
		"<html><body><h1>It works!</h1></body></html>":                        "Apache",
		"<title>Caddy works!</title>":                                         "Caddy",
		"<title>Our blog</title>Why do I see Welcome to nginx! on my server?": "",
		"<h1>Our product: it works</h1>":                                      "",
	} {
		if got := textOfPage(page).defaultPageOf(); got != want {
			t.Errorf("%q is the welcome page of %q, want %q", page, got, want)
		}
	}
}

const (
	products = `<h2>Fresh today</h2><ul class="products"><li class="item-17"><img src="a.png"><h3>Rye bread</h3>
		<p>Baked over night with sourdough, caraway and sea salt.<span class="price">four euros</span>
		<form><button>Add to basket</button></form></ul>`
	apology = `<div class="alert">Die Datenbank antwortet nicht.</div>`
	banner  = `<aside><b>Sale!</b> <i>Everything</i> must <u>go</u></aside>`
)

func framed(content string) string {
	return `<html><title>Shop</title><body><nav><a href="/">Home</a> <a href="/c">Contact</a></nav>` + content +
		`<footer>Imprint, privacy, terms</footer>`
}

func TestWhichPagesLackContent(t *testing.T) {
	const long = "It was the best of times, the age of wisdom, the epoch of belief, the season of light, the spring of hope"
	for name, c := range map[string]struct {
		main, standby string
		lacks         bool
	}{
		"a bare error":          {framed(products), "<title>Shop</title><h1>Error establishing a database connection", true},
		"an error in the frame": {framed(products), framed(apology), true},
		"an empty frame":        {framed(products), framed(""), true},
		"a shorter quote":       {framed("<q>" + long), framed("<q>Less is more"), false},
		"a plainer article":     {framed(products), framed("<p>" + long), false},
		"fewer products":        {framed(products + "<p>" + long + products), framed(products), false},
		"no banner":             {framed(banner + products), framed(products), false},
		"more content":          {framed(banner), framed(products), false},
		"markup in a script":    {framed(long + "<script>" + products + "</script>"), framed("Less is more"), false},
	} {
		if got := textOfPage(c.standby).lacksContentOf(textOfPage(c.main)); got != c.lacks {
			t.Errorf("%s: the standby lacks content: %v", name, got)
		}
	}
}
