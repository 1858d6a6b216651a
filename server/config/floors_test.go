package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestReplaceDeadAfterHasAFloor(t *testing.T) {
	for _, c := range []struct{ value, election, floor string }{
		{"0s", "1000", ""}, {"10s", "1000", ""}, {"3s", "300", ""}, {"1s", "50", ""},
		{"600ns", "1000", "10s"}, {"9s", "1000", "10s"}, {"30s", "5000", "50s"}, {"600ms", "50", "1s"},
	} {
		settings := []string{"heartbeat-interval=10", "election-timeout=" + c.election, "replace-dead-after=" + c.value}
		flags, variables, file := Input{Args: []string{"etcd"}}, Input{Args: []string{"etcd"}}, ""
		for _, setting := range settings {
			name, value, _ := strings.Cut(setting, "=")
			flags.Args = append(flags.Args, "--"+setting)
			variables.Environ = append(variables.Environ, EnvName(name)+"="+value)
			file += name + ": " + strings.TrimSuffix(value, "ns") + "\n"
		}
		fromFile := Input{
			Args:     []string{"etcd", "--config-file=f"},
			ReadFile: func(string) ([]byte, error) { return []byte(file), nil },
		}
		for source, in := range map[string]Input{"flag": flags, "variable": variables, "file": fromFile} {
			in.DefaultHost = func() (string, error) { return "192.0.2.7", nil }
			out := Parse(in)
			text := out.Stderr
			for _, n := range out.Notices {
				for _, f := range n.Fields {
					text += fmt.Sprint(f.String, f.Interface)
				}
			}
			refused := out.Config == nil
			if !refused && source != "flag" && out.Config.Number("replace-dead-after") == 0 {
				refused, text = len(out.Config.Ignored) > 0, fmt.Sprint(out.Config.Ignored)
			}
			if refused != (c.floor != "") || refused && !strings.Contains(text, "must be 0 or at least "+c.floor) {
				t.Errorf("%+v as a %s: refused is %t: %s", c, source, refused, text)
			}
		}
	}
}
