package testfile

import (
	"encoding/xml"
	"fmt"
	"strings"
)

type junitSuites struct {
	XMLName xml.Name     `xml:"testsuites"`
	Suites  []junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"` // GitLab shows it instead of the name of the suite
	File    string        `xml:"file,attr"`
	Line    int           `xml:"line,attr,omitempty"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
	Output  string        `xml:"system-out,omitempty"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"` // complete, because some readers ignore Message
}

// JUnit returns results as JUnit XML, with a suite for each file. A file that could not be run is one test with an error.
func JUnit(results []*Result) []byte {
	var all junitSuites
	for _, r := range results {
		s := junitSuite{Name: r.File, Failures: r.Failed()}
		if r.Error != "" {
			first, _, _ := strings.Cut(r.Error, "\n")
			s.Errors, s.Cases = 1, []junitCase{{Name: r.File, Class: r.File, File: r.File, Error: &junitMessage{first, r.Error}}}
		}
		for _, t := range r.Tests {
			c := junitCase{Name: t.Name, Class: r.File, File: r.File, Line: t.Line, Output: t.timelineText()}
			if t.Warning != "" {
				c.Output += "warning: " + t.Warning + "\n"
			}
			if !t.Passed {
				f := t.Failures[0]
				c.Failure = &junitMessage{fmt.Sprintf("%s: want %s; got %s", f.title(), f.Want, f.Got), t.failuresText(r.File)}
			}
			s.Cases = append(s.Cases, c)
		}
		s.Tests = len(s.Cases)
		all.Suites = append(all.Suites, s)
	}
	text, _ := xml.MarshalIndent(all, "", "  ") // it fails only for other types
	return fmt.Appendf(nil, "%s%s\n", xml.Header, text)
}
