package docs_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rota-dns/rota/internal/testutil/testhelp"
)

// greetInTwoLines serves one client as Postfix's postscreen does: it hangs up if the client speaks between the lines.
func greetInTwoLines(l net.Listener, pause time.Duration, lastLine string) {
	c, err := l.Accept()
	if err != nil {
		return
	}
	defer c.Close()
	_, _ = io.WriteString(c, "220-mail.example.org ESMTP\r\n")
	_ = c.SetReadDeadline(time.Now().Add(pause))
	if n, _ := c.Read(make([]byte, 1)); n > 0 {
		return
	}
	_ = c.SetReadDeadline(time.Time{})
	_, _ = io.WriteString(c, lastLine+"\r\n")
	if line, _ := bufio.NewReader(c).ReadString('\n'); line == "QUIT\r\n" {
		_, _ = io.WriteString(c, "221 Bye\r\n")
	}
}

func TestMailRecipeWaitsForTheWholeGreeting(t *testing.T) {
	var check string
	for _, b := range blocks(t, "docs/guides/recipes.md") {
		check += regexp.MustCompile(`check: .*QUIT.*`).FindString(b.text)
	}
	for lastLine, want := range map[string]string{"220 mail.example.org ESMTP": "\nup: ", "554 No service": "\nDOWN: "} {
		t.Run(lastLine, func(t *testing.T) {
			testhelp.Parallel(t)
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go greetInTwoLines(l, time.Second, lastLine)
			path := filepath.Join(t.TempDir(), "rota.yaml")
			write(t, path, "dns: {zones: {example.org: {ns: [ns.example.net]}}}\nservices: {smtp.example.org: {endpoints: [127.0.0.1], "+
				strings.Replace(check, "587", fmt.Sprint(l.Addr().(*net.TCPAddr).Port), 1)+"}}\n")
			if out, _ := rota(t, "check", "--config", path, "smtp.example.org"); !strings.Contains(out, want) {
				t.Errorf("want %q in\n%s", want, out)
			}
		})
	}
}
