package manifest_test

import (
	"encoding/json"
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// A startedPod holds the pod fields that determine etcd's arguments and environment.
type startedPod struct {
	Kind string
	Spec struct {
		Containers []struct {
			Name          string
			Command, Args []string
			Env           []struct{ Name, Value string }
		}
	}
}

// asKubelet returns the arguments and environment of a pod's etcd. It uses the kubelet's YAML
// reader and expands $(NAME).
func asKubelet(data []byte) (readerInput, error) {
	var pod startedPod
	plain, err := yaml.YAMLToJSON(data) // without a target type, so numbers stay numbers, as in the kubelet
	if err == nil {
		err = json.Unmarshal(plain, &pod)
	}
	if err != nil {
		return readerInput{}, err
	}
	for _, c := range pod.Spec.Containers {
		words := append(c.Command, c.Args...)
		bySettings := len(words) == 0 && len(c.Env) > 0
		if c.Name != "etcd" && !bySettings && (len(words) == 0 || path.Base(words[0]) != "etcd") {
			continue
		}
		if len(c.Command) > 0 && path.Base(words[0]) != "etcd" {
			return readerInput{}, fmt.Errorf("the container runs %s instead of etcd", words[0])
		}
		var q readerInput
		env := map[string]string{}
		for _, v := range c.Env {
			env[v.Name] = expanded(v.Value, env)
			q.Env = append(q.Env, v.Name+"="+env[v.Name])
		}
		for i, word := range words {
			if i > 0 || strings.HasPrefix(word, "-") {
				q.Args = append(q.Args, expanded(word, env))
			}
		}
		return q, nil
	}
	return readerInput{}, fmt.Errorf("no container starts etcd")
}

var reference = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

func expanded(text string, env map[string]string) string {
	return reference.ReplaceAllStringFunc(text, func(found string) string {
		if found == "$$" {
			return "$"
		}
		if value, ok := env[found[2:len(found)-1]]; ok {
			return value
		}
		return found
	})
}

// asSystemd returns the variables of an environment file. It handles only the syntax that systemd
// and a shell share. The golden tests of package manifest and a real systemd in CI cover the rest.
func asSystemd(t *testing.T, data []byte) []string {
	t.Helper()
	var env []string
	for line := range strings.Lines(string(data)) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if ok && !strings.HasPrefix(name, "#") && !strings.HasPrefix(name, ";") {
			env = append(env, strings.TrimSpace(name)+"="+unquoted(strings.TrimSpace(value)))
		}
	}
	return env
}

func unquoted(value string) string {
	if len(value) > 1 && value[0] == value[len(value)-1] && (value[0] == '"' || value[0] == '\'') {
		value = value[1 : len(value)-1]
	}
	return strings.NewReplacer(`\"`, `"`, `\\`, `\`, `\$`, `$`, "\\`", "`").Replace(value)
}
