package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// testPackage is what the test files of a package declare.
type testPackage struct {
	path   string // import path
	folder string // relative to the module
	dir    string // absolute
	tests  []string
	noRace bool
	split  bool // its tests are divided between processes
}

var (
	testFunction    = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\((?:\w+ )?\*testing\.[TF]\)`)
	noRaceDirective = regexp.MustCompile(`(?m)^//rota:norace\b`)
	splitDirective  = regexp.MustCompile(`(?m)^//rota:split\b`)
)

// listPackages returns the packages that have test files, in the order of the patterns. It ignores the build constraints of files, so that the report can name
// the tests that they exclude.
func listPackages(patterns []string) ([]testPackage, error) {
	list := exec.Command("go", append([]string{"list", "-find", "-f", "{{.Module.Path}} {{.ImportPath}} {{.Dir}}"}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []testPackage
	for line := range strings.Lines(string(out)) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), " ", 3)
		p := testPackage{path: fields[1], folder: strings.TrimPrefix(fields[1], fields[0]+"/"), dir: fields[2]}
		source, err := testSource(p.dir)
		if err != nil {
			return nil, err
		}
		if source == "" {
			continue
		}
		p.noRace = noRaceDirective.MatchString(source)
		p.split = splitDirective.MatchString(source)
		for _, match := range testFunction.FindAllStringSubmatch(source, -1) {
			p.tests = append(p.tests, match[1])
		}
		packages = append(packages, p)
	}
	if len(packages) == 0 {
		return nil, fmt.Errorf("there are no tests in %s", strings.Join(patterns, " "))
	}
	return packages, nil
}

// testSource returns the text of all test files in a directory.
func testSource(dir string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	var source strings.Builder
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, entry.Name()))
		if err != nil {
			return "", err
		}
		source.Write(text)
	}
	return source.String(), nil
}
