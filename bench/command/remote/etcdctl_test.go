package remote

import (
	"io"
	"strings"
	"testing"

	"sluice/bench/command/flags"
)

func TestEtcdctlCommandHasNoSecretAndNoFlagThatAVariableShadows(t *testing.T) {
	for variable, want := range map[string]string{
		"":                  "etcdctl --endpoints=http://a:1,http://b:2 --user=root",
		"ETCDCTL_ENDPOINTS": "ETCDCTL_ENDPOINTS=http://a:1,http://b:2 etcdctl --user=root",
	} {
		var o Options
		f := flags.New("bench", "")
		o.Register(f)
		err := f.Read([]string{"--endpoints=a:1,b:2", "--user=root:secret"}, io.Discard)
		if err == nil {
			err = o.Finish(f, func(name string) string { return map[string]string{variable: "set"}[name] }, io.Discard)
		}
		if got := strings.Join(o.command, " "); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}
