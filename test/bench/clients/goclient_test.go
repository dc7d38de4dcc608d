//go:build linux

package clients

import (
	"bufio"
	"flag"
	"fmt"
	"log"
	"net/http"
	"os"
	"testing"
	"time"
)

//rota:norace the tests run rota as a process

var goClient = flag.String("client", "", "run no tests, but be a client: new, http2 or pings")

func TestMain(m *testing.M) {
	if flag.Parse(); *goClient == "" {
		os.Exit(m.Run())
	}
	timeout, err := time.ParseDuration(os.Getenv("TIMEOUT") + "s")
	if err != nil {
		log.Fatal(err)
	}
	for urls := bufio.NewScanner(os.Stdin); urls.Scan(); {
		go repeat(&http.Client{Transport: transport(*goClient), Timeout: timeout}, urls.Text())
	}
}

func transport(kind string) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	if kind == "new" {
		t.DisableKeepAlives = true
		return t
	}
	t.Protocols = new(http.Protocols)
	t.Protocols.SetUnencryptedHTTP2(true)
	if kind == "pings" {
		t.HTTP2 = &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 3 * time.Second}
	}
	return t
}

func repeat(c *http.Client, url string) {
	for {
		next, status := time.After(time.Second), 0
		if resp, err := c.Get(url); err == nil {
			resp.Body.Close() // it is empty, so the connection stays
			status = resp.StatusCode
		}
		fmt.Println(url, status)
		<-next
	}
}
