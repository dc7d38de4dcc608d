package internal_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode"
)

// ownSentences lists the functions that may search a sentence of rota. Before you add a function, try to pass the fact
// on as a value.
var ownSentences = []exception{
	{
		"A refusal between nodes travels as text. A value would need a new protocol.",
		[]string{
			"cluster/leader_election.go:sendPreVote", "link/refusal.go:ByPeer", "node/membership/network.go:isRemoval",
			"node/membership/tokens.go:IsReplaced",
		},
	},
	{
		"Stored votes from before format 13 have their cause only in words.",
		[]string{"rota/stored_votes.go:CauseFromWords"},
	},
	{
		"It groups equal failures for people. If the search fails, a failure is listed twice.",
		[]string{"rota/explain/sharedreason.go:FailureOf"},
	},
	{
		"A publisher's error begins with its zone, which these texts already name. If the search fails, they repeat it.",
		[]string{
			"client/view/plan.go:WritePlans", "status/clients_records.go:cannotWrite", "status/troubles.go:writeTroubles",
			"status/problems_dns.go:failingProblem", "client/view/plan.go:withPlace",
		},
	},
	{
		"They quote the first clause of the reason for a held change. If the search fails, they quote all of it.",
		[]string{"status/clients_deadaddress.go:keeperInDNS", "status/problems_dns.go:heldProblem"},
	},
	{
		"They fit the first words of a sentence into another sentence. Only the grammar depends on it.",
		[]string{"client/view/headline.go:writeFailure", "status/problem/problem.go:Brief"},
	},
	{
		"It drops the first words of an error, which the surrounding text already has.",
		[]string{"cluster/raft_messages.go:checkDuplicate"},
	},
	{
		"It replaces the placeholders of the configuration that it has generated, which the user has never seen.",
		[]string{"node/direct/probes.go:URLTargets"},
	},
	{
		"The errors of a configuration have no kinds. If the search fails, only a hint is missing.",
		[]string{"node/unit/machine.go:variablesAdvice"},
	},
	{
		"They shorten a reason for another sentence. No decision and no level depends on them.",
		[]string{"cmd/rota/explain.go:changeReasons", "rota/explain/explain.go:briefReason", "status/problems_votes.go:sentence"},
	},
	{
		"It does not send a reason twice, and sends it in full if the text lacks it.",
		[]string{"node/membership/nodehealth.go:kindToSend"},
	},
}

// maxOwnSentences keeps the functions of ownSentences from becoming the usual way.
const maxOwnSentences = 23

// anySentences lists the functions that treat every text alike, and learn no fact from it.
var anySentences = []exception{
	{
		"They lay a text out, or make it safe.",
		[]string{
			"client/view/hints.go:InText", "client/view/hints.go:Command", "client/view/screen.go:Printable",
			"nagios/nagios.go:Line", "notify/cut.go:cutAtSpace", "page/text.go:parts", "provider/rest/client.go:Clean",
			"status/wording.go:sentence", "terraform/client.go:withoutPositions", "page/text.go:monoText",
			"config/names.go:DecodeName",
		},
	},
	{
		"They search for what the user has typed, or parse it.",
		[]string{
			"page/filter.go:isInText", "util/zoneread/zoneread.go:HasOwner", "scenario/step.go:ParseStep",
			"scenario/step.go:splitWords", "scenario/testfile/conditions.go:matches",
		},
	},
}

// foreignSentences lists the searches in texts that rota has not written, and for which their authors offer no value.
var foreignSentences = []exception{
	{
		"They remove the name of a library, or its positions, from its error.",
		[]string{
			"config/check_send_expect.go:pair", "config/discover_kubernetes.go:selectorFault", "config/certificate.go:checkKeyPair",
			"config/grammar_values.go:parseName", "config/grammar_values.go:parseRegexp", "config/syntax/json.go:json",
			"util/zoneread/data.go:Parse", "migrate/tree.go:yamlError", "probe/tls_certificates.go:explainRefusal",
			"probe/result.go:alertBy", "probe/result.go:classify", "probe/result.go:classifyTLS",
			"probe/check_http2.go:classifyReadError", "probe/tls_certificates.go:parse",
		},
	},
	{
		"The YAML parser has no kinds of errors.",
		[]string{"config/syntax/yamlerror.go:yamlProblem"},
	},
	{
		"These servers and libraries say only in words why they refuse a request.",
		[]string{
			"kube/apiserver.go:requestError", "provider/libdns/libdns.go:reason",
			"provider/powerdns/powerdns.go:explainPowerDNS", "provider/rest/accesstoken.go:explainOAuth",
		},
	},
	{
		"The text is a line of the event stream, from a bufio.Scanner.",
		[]string{"client/client.go:Follow"},
	},
}

// exception allows some functions to search sentences, for one reason.
type exception struct {
	reason    string
	functions []string // FILE:FUNCTION; a file below internal is relative to that directory
}

// Whoever knows a fact passes it on as a value. If code searched a sentence for the fact, then better wording of that
// sentence could change what rota does.
func TestSentencesAreNotSearched(t *testing.T) {
	count := 0
	for _, e := range ownSentences {
		count += len(e.functions)
	}
	if count > maxOwnSentences {
		t.Errorf("ownSentences has %d functions, want at most %d", count, maxOwnSentences)
	}
	needed := map[string]bool{}
	for _, e := range slices.Concat(ownSentences, anySentences, foreignSentences) {
		if e.reason == "" {
			t.Errorf("the exception for %s has no reason", e.functions)
		}
		for _, function := range e.functions {
			needed[function] = false
		}
	}
	files, fset := source(t)
	files = slices.DeleteFunc(slices.Clone(files), func(f file) bool { return f.test || isForTests(f.dir) })
	for _, s := range searchesIn(files) {
		function := strings.TrimPrefix(s.file, "internal/") + ":" + s.function
		if _, listed := needed[function]; listed {
			needed[function] = true
			continue
		}
		t.Errorf("%v: %s searches a sentence: pass the fact on as a value", fset.Position(s.at), s.function)
	}
	for _, function := range slices.Sorted(maps.Keys(needed)) {
		if !needed[function] {
			t.Errorf("%s searches no sentence: remove it from the exceptions", function)
		}
	}
}

func TestSearchesAreFound(t *testing.T) {
	for body, want := range map[string]int{
		`strings.Contains(err.Error(), "gone")`:                                                                          1,
		`strings.HasPrefix(strings.ToLower(p.Reason), "status 4")`:                                                       1,
		`pattern.MatchString(p.Why)`:                                                                                     1,
		`words.Replace(err.Error())`:                                                                                     1,
		`said := p.Cause + "."; strings.Cut(said, "; ")`:                                                                 1,
		`for _, note := range s.Notes { strings.Index(note, "standby") }`:                                                1,
		`slices.ContainsFunc(s.Notes, func(n string) bool { return strings.Contains(n, "x") })`:                          1,
		`strings.TrimPrefix(p.Text, "held: ")`:                                                                           1,
		`g(v.Reason) }; func g(s string) { strings.HasPrefix(s, "connect:")`:                                             1,
		`p.g(1, v.Reason) }; func g(n int, s string) { h(s) }; func h(s string) { strings.Index(s, "x")`:                 1,
		`is := func(s string) bool { return strings.HasPrefix(s, "x") }; slices.DeleteFunc(slices.Clone(c.Trouble), is)`: 1,
		`g(v.Name) }; func g(s string) { strings.HasPrefix(s, "www")`:                                                    0,
		`strings.TrimSuffix(p.Effect, ".")`:                                                                              0,
		`strings.ReplaceAll(err.Error(), "\n", "; ")`:                                                                    0,
		`strings.Contains(p.Name, "www")`:                                                                                0,
		`strings.Join(s.Notes, ", ")`:                                                                                    0,
	} {
		parsed, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+body+"}", parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(searchesIn([]file{{ast: parsed}})); got != want {
			t.Errorf("%s: found %d searches, want %d", body, got, want)
		}
	}
}

var (
	// sentenceNames are the fields and methods that have sentences.
	sentenceNames = []string{"Error", "Text", "Reason", "Why", "Cause", "Effect", "Notes", "Trouble", "reason"}

	stringSearch = regexp.MustCompile(`^(Contains|Count|Cut|Has|Index|LastIndex|Replace|Split|TrimPrefix|TrimSuffix)`)
	// methodSearch matches the methods of a regexp.Regexp and of a strings.Replacer.
	methodSearch = regexp.MustCompile(`^((Match|Find|Replace)\w*String\w*|Replace)$`)
)

// search is a call that searches a sentence.
type search struct {
	file, function string
	at             token.Pos
}

// parameter is a parameter of a function, such as {"rota.IsClosed", 1}.
type parameter struct {
	function string
	position int
}

// searchesIn returns the searches in the files. It has no types, so it goes by names. It follows a sentence through
// variables and into the parameters of functions. It does not enter internal/util, whose functions take any text.
func searchesIn(files []file) (found []search) {
	parameters := map[parameter]bool{}
	for known := -1; known < len(parameters); { // A new parameter may pass its sentence on.
		known, found = len(parameters), nil
		for _, f := range files {
			found = append(found, searchesInFile(f, parameters)...)
		}
	}
	return found
}

// searchesInFile also adds the parameters to which the file passes a sentence.
func searchesInFile(f file, parameters map[parameter]bool) (found []search) {
	const syntax = "internal/config/syntax"
	hasSyntaxTrees := within(f.dir, []string{"internal/config"}) || slices.Contains(f.imports(), module+"/"+syntax)
	for _, decl := range f.ast.Decls {
		function, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		s := sentences{pkg: f.ast.Name.Name, variables: map[string]bool{}, parameters: parameters, textIsSyntax: hasSyntaxTrees}
		if !within(f.dir, []string{"internal/util"}) {
			s.enter(s.pkg+"."+function.Name.Name, function.Type)
		}
		s.local = s.pkg + "." + function.Name.Name + "."
		ast.Inspect(function, func(n ast.Node) bool {
			s.follow(n)
			if call, ok := n.(*ast.CallExpr); ok && s.isSearchedBy(call) {
				found = append(found, search{f.name, function.Name.Name, call.Pos()})
			}
			return true
		})
	}
	return found
}

// sentences knows which expressions of a function are sentences.
type sentences struct {
	pkg, local   string // local begins the names of the function's closures
	variables    map[string]bool
	parameters   map[parameter]bool
	textIsSyntax bool // a field Text has what the user has written into a configuration
}

// enter notes the parameters of a function that get a sentence.
func (s sentences) enter(function string, signature *ast.FuncType) {
	position := 0
	for _, field := range signature.Params.List {
		for _, name := range field.Names {
			if s.parameters[parameter{function, position}] {
				s.variables[name.Name] = true
			}
			position++
		}
	}
}

// pass notes that a call gives a sentence to a function or to a closure.
func (s sentences) pass(function ast.Expr, position int) {
	switch function := function.(type) {
	case *ast.Ident:
		s.parameters[parameter{s.pkg + "." + function.Name, position}] = true
		s.parameters[parameter{s.local + function.Name, position}] = true
	case *ast.SelectorExpr: // a function of another package, or a method of this one
		s.parameters[parameter{types.ExprString(function), position}] = true
		s.parameters[parameter{s.pkg + "." + function.Sel.Name, position}] = true
	}
}

// follow notes the variables and parameters to which a node gives a sentence.
func (s sentences) follow(n ast.Node) {
	note := func(to, from ast.Expr) {
		if name, ok := to.(*ast.Ident); ok && s.has(from) {
			s.variables[name.Name] = true
		}
	}
	switch n := n.(type) {
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			note(n.Lhs[i], value)
			if closure, ok := value.(*ast.FuncLit); ok {
				s.enter(s.local+types.ExprString(n.Lhs[i]), closure.Type)
			}
		}
	case *ast.RangeStmt:
		note(n.Value, n.X)
	case *ast.CallExpr:
		for i, argument := range n.Args {
			if s.has(argument) {
				s.pass(n.Fun, i)
			}
		}
		if len(n.Args) != 2 || !s.has(n.Args[0]) {
			return
		}
		s.pass(n.Args[1], 0) // such as slices.ContainsFunc
		if each, ok := n.Args[1].(*ast.FuncLit); ok && len(each.Type.Params.List) == 1 {
			for _, name := range each.Type.Params.List[0].Names {
				note(name, n.Args[0])
			}
		}
	}
}

// has reports whether an expression is a sentence, or is made from a sentence.
func (s sentences) has(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return s.variables[e.Name]
	case *ast.SelectorExpr:
		return slices.Contains(sentenceNames, e.Sel.Name) && !(s.textIsSyntax && e.Sel.Name == "Text")
	case *ast.BinaryExpr:
		return e.Op == token.ADD && (s.has(e.X) || s.has(e.Y))
	case *ast.IndexExpr:
		return s.has(e.X)
	case *ast.SliceExpr:
		return s.has(e.X)
	case *ast.CallExpr:
		owner, _ := calledName(e)
		passesTextOn := slices.Contains([]string{"strings", "cmp", "fmt", "text", "slices"}, owner)
		return s.has(e.Fun) || passesTextOn && slices.ContainsFunc(e.Args, s.has)
	}
	return false
}

func (s sentences) isSearchedBy(call *ast.CallExpr) bool {
	owner, name := calledName(call)
	if owner != "strings" {
		return methodSearch.MatchString(name) && slices.ContainsFunc(call.Args, s.has)
	}
	if !stringSearch.MatchString(name) || !s.has(call.Args[0]) {
		return false
	}
	sought, isLiteral := literal(call.Args[1])
	isPunctuation := isLiteral && !strings.ContainsFunc(sought, unicode.IsLetter)
	looksAtEnd := strings.HasSuffix(name, "Prefix") || strings.HasSuffix(name, "Suffix")
	return !(isPunctuation && looksAtEnd) && sought != "\n"
}

// calledName returns the parts of a call such as strings.Cut. owner is empty unless it is a single name.
func calledName(call *ast.CallExpr) (owner, name string) {
	selector, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return "", ""
	}
	if x, ok := selector.X.(*ast.Ident); ok {
		owner = x.Name
	}
	return owner, selector.Sel.Name
}

func literal(e ast.Expr) (text string, ok bool) {
	x, ok := e.(*ast.BasicLit)
	if !ok {
		return "", false
	}
	text, err := strconv.Unquote(x.Value)
	return text, err == nil
}
