package migrate

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

var (
	manifestForm = regexp.MustCompile(`(?m)^[ \t]*["']?(?:apiVersion|kind|services|image)["']?[ \t]*:`)
	unitForm     = regexp.MustCompile(`(?m)^[ \t]*ExecStart[ \t]*=`)
)

// command is how the old program was started.
type command struct {
	args    []word          // after the program's name
	env     map[string]word // variables that the file sets
	missing []string        // files with variables that could not be read
	image   string          // of its container; empty: unknown
	envFrom bool            // it has further variables from a ConfigMap or Secret
	inside  bool            // in a pod of Kubernetes
	others  []int           // lines of further calls with other settings
}

// and notes a further call. A listing has the same one in a Deployment and in its pods.
func (c *command) and(other *command, line int) *command {
	if c == nil {
		return other
	}
	same := func(a, b word) bool { return a.text == b.text }
	if !slices.EqualFunc(c.args, other.args, same) || !maps.EqualFunc(c.env, other.env, same) {
		c.others = append(c.others, line)
	}
	return c
}

// variable returns what the program finds in its environment.
func (c *command) variable(name string) (word, bool) {
	v, ok := c.env[name]
	return v, ok && !v.local
}

// command finds the call of a program in a command line, script, systemd unit, manifest or compose file. It returns nil if there is none.
func (s *source) command(d *document, program ...string) (*command, error) {
	c, err := s.findCommand(program...)
	if c == nil || err != nil {
		return nil, err
	}
	for _, line := range c.others {
		file, line := s.position(line)
		d.lose("%s:%d starts another instance of %s. Only the first is converted: convert each one separately.", cmp.Or(file, "command line"), line, program[0])
	}
	for _, name := range c.missing {
		d.change("%s, with variables of the service, could not be read. If it exists, give it after the unit and convert again.", name)
	}
	return c, nil
}

func (s *source) findCommand(program ...string) (*command, error) {
	is := func(text string) bool {
		base, _, _ := strings.Cut(path.Base(text), ":") // the tag of an image
		return slices.Contains(program, strings.TrimSuffix(base, "@sha256"))
	}
	if s.name == "" {
		var words []word
		for _, a := range s.args {
			words = append(words, word{text: a})
		}
		if len(s.args) == 1 && strings.ContainsAny(s.args[0], " \t\n") { // the whole command line in quotes
			return s.script(s.args[0], is)
		}
		c := s.call([][]word{words}, map[string]word{}, is)
		if c == nil {
			return nil, s.errorf(0, "%q is neither a list of existing files nor a call of %s with its flags", strings.Join(s.args, " "), program[0])
		}
		return c, nil
	}
	if unitForm.MatchString(s.text) {
		return s.unit(is)
	}
	if strings.HasPrefix(s.text, "#!") {
		return s.script(s.text, is)
	}
	if docs, err := s.documents(); err == nil {
		if c, err := s.container(docs, is); c != nil || err != nil {
			return c, err
		}
		if slices.ContainsFunc(docs, func(t *tree) bool { return t.kind == yaml.MappingNode }) {
			return nil, nil
		}
	} else if manifestForm.MatchString(s.text) {
		return nil, err
	}
	return s.script(s.text, is)
}

func (s *source) script(text string, is func(string) bool) (*command, error) {
	env := map[string]word{}
	calls, err := s.words(text, 1, env, true)
	if err != nil {
		return nil, err
	}
	if len(calls) == 0 && len(env) > 0 { // a file that only sets variables
		export(env)
		return &command{env: env}, nil
	}
	return s.call(calls, env, is), nil
}

// call finds the program among the commands. A text without a program's name, which begins with a flag, is its arguments.
func (s *source) call(calls [][]word, env map[string]word, is func(string) bool) *command {
	var withFlags, plain *command // the second may be no call at all, as in mkdir /var/lib/dnslb
	for _, words := range calls {
		i := slices.IndexFunc(words, func(w word) bool { return is(w.text) })
		if i < 0 {
			continue
		}
		own := map[string]word{}
		for _, w := range words[:i] { // env NAME=VALUE, docker run -e NAME=VALUE
			assign(own, w)
		}
		args := slices.DeleteFunc(slices.Clone(words[i+1:]), func(w word) bool { return w.text == "$@" || w.text == "$*" })
		c := &command{args: args, env: own, image: words[i].text} // docker run IMAGE
		if len(args) > 0 && strings.HasPrefix(args[0].text, "-") {
			withFlags = withFlags.and(c, words[i].line)
		}
		plain = cmp.Or(plain, c)
	}
	if c := cmp.Or(withFlags, plain); c != nil {
		maps.Copy(env, c.env)
		c.env = env
		return c
	}
	if len(calls) > 0 && len(calls[0]) > 0 && strings.HasPrefix(calls[0][0].text, "-") {
		return &command{args: slices.Concat(calls...), env: env}
	}
	return nil
}

// unit reads ExecStart and the variables of a systemd unit.
func (s *source) unit(is func(string) bool) (*command, error) {
	env := map[string]word{}
	var missing []string
	var starts []word // values of ExecStart, with their lines
	lines := strings.Split(s.text, "\n")
	for i := 0; i < len(lines); i++ {
		at := i + 1
		key, value, ok := strings.Cut(lines[i], "=")
		key = strings.TrimSpace(key)
		if !ok || strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";") {
			continue
		}
		parts, more := []string{""}, true
		parts[0], more = strings.CutSuffix(value, `\`)
		for more && i+1 < len(lines) { // the line breaks stay, for the numbers of the lines
			i++
			next := lines[i]
			if comment := strings.TrimSpace(next); strings.HasPrefix(comment, "#") || strings.HasPrefix(comment, ";") {
				next = `\`
			}
			next, more = strings.CutSuffix(next, `\`)
			parts = append(parts, next)
		}
		value = strings.Join(parts, "\n")
		switch key {
		case "Environment":
			sets, err := s.words(value, at, map[string]word{}, false)
			if err != nil {
				return nil, err
			}
			for _, w := range slices.Concat(sets...) {
				assign(env, w)
			}
		case "EnvironmentFile":
			name := strings.TrimPrefix(strings.TrimSpace(value), "-")
			if name == "" {
				continue
			}
			file, err := s.file(name)
			if err == nil {
				_, err = file.words(file.text, 1, env, true)
				export(env)
			}
			if err != nil {
				missing = append(missing, name)
			}
		case "ExecStart":
			if strings.TrimSpace(value) == "" {
				starts = nil // an empty value removes those before
				continue
			}
			starts = append(starts, word{text: strings.TrimLeft(strings.TrimSpace(value), "-@:+!"), line: at})
		}
	}
	for _, start := range starts {
		calls, err := s.words(start.text, start.line, env, false)
		if err != nil {
			return nil, err
		}
		for i, words := range calls {
			if inner, err := s.inner(words, env); err != nil {
				return nil, err
			} else if inner != nil {
				calls[i] = inner
			}
		}
		if c := s.call(calls, env, is); c != nil {
			c.missing = missing
			return c, nil
		}
	}
	return nil, s.errorf(0, "no ExecStart runs this program")
}

// inner returns the command in `sh -c COMMAND`, or nil.
func (s *source) inner(words []word, env map[string]word) ([]word, error) {
	i := slices.IndexFunc(words, func(w word) bool { return w.text == "-c" })
	if i < 1 || i+1 >= len(words) || !strings.HasSuffix(words[i-1].text, "sh") {
		return nil, nil
	}
	calls, err := s.words(words[i+1].text, words[i+1].line, env, true)
	return slices.Concat(calls...), err
}

// container finds the program in the containers of manifests and compose files.
func (s *source) container(docs []*tree, is func(string) bool) (*command, error) {
	var found *command
	var failed error
	for _, doc := range docs {
		doc.each(func(t *tree) {
			chart := t.get("loadbalancers") != nil // the values of NectGmbH's Helm chart have an image, too
			status := t.get("imageID") != nil      // of a container in a listing of pods
			if failed != nil || chart || status || t.get("image") == nil && t.get("args") == nil && t.get("command") == nil {
				return
			}
			env := map[string]word{}
			s.containerEnv(t.get("env"), env)
			s.containerEnv(t.get("environment"), env)
			var words []word
			for _, key := range []string{"command", "args"} {
				v := t.get(key)
				if v == nil {
					continue
				}
				for _, a := range v.items {
					words = append(words, word{text: a.text, line: a.line})
				}
				if v.text != "" {
					calls, err := s.words(v.text, v.line, env, true)
					if err != nil {
						failed = err
						return
					}
					words = append(words, slices.Concat(calls...)...)
				}
			}
			inner, err := s.inner(words, env)
			if failed = err; err != nil {
				return
			}
			if inner != nil {
				words = inner
			}
			c := &command{args: words, env: env}
			if slices.ContainsFunc(words, func(w word) bool { return is(w.text) }) {
				c = s.call([][]word{words}, env, is)
			} else if !is(t.str("image")) {
				return
			}
			c.inside = doc.get("apiVersion") != nil
			c.image, c.envFrom = t.str("image"), !t.get("envFrom").empty() || !t.get("env_file").empty()
			found = found.and(c, t.line)
		})
	}
	return found, failed
}

func (s *source) containerEnv(env *tree, into map[string]word) {
	if env == nil {
		return
	}
	for _, p := range env.pairs {
		into[p.key] = word{text: p.value.text, line: p.line}
	}
	for _, i := range env.items {
		name := i.str("name")
		switch {
		case name == "":
			assign(into, word{text: i.text, line: i.line})
		case i.get("valueFrom") != nil: // a Secret, or a field of the pod
			into[name] = word{text: "$" + name, line: i.line, from: "$" + name}
		default:
			into[name] = word{text: i.str("value"), line: i.line}
		}
	}
}
