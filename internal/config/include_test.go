package config

import (
	"strings"
	"testing"
)

func TestIncludedFileWithoutContent(t *testing.T) {
	parse(t, "include: ['c/*.yaml']\n", tree{"/etc/rota/c/a.yaml": "# services:\n#   a.example.org: {}\n"})
	if got := said(problems(t, "include: ['c/*.yaml']\n", tree{"/etc/rota/c/a.yaml": ""})); !strings.Contains(got, "is empty") {
		t.Errorf("a file of no bytes, as a full disk leaves it: %s", got)
	}
	if got := said(problems(t, "node: {name: a}\n---\nservices: {}\n")); !strings.Contains(got, "holds several documents") {
		t.Error(got)
	}
}

func TestDoubleStarInAName(t *testing.T) {
	c := parse(t, "include: ['c/**.yaml']\n", tree{"/etc/rota/c/a.yaml": "x-a: [1]\n"})
	if !strings.Contains(said(c.Warnings), "here it means the same as *") {
		t.Error(said(c.Warnings))
	}
}
