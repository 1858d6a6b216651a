package discovery

import (
	"strings"
	"testing"

	"go.uber.org/zap"

	"sluice/server/config"
)

func TestCredentialsNeedTLSOnceItIsAskedFor(t *testing.T) {
	for _, c := range []struct {
		endpoints       string
		secure, refused bool
	}{
		{"http://a:1", false, false}, {"a:1", true, false}, {"https://a:1,b:1", false, false},
		{"http://a:1", true, false}, {"a:1,https://b:1", false, true},
		{"http://,b:1", true, true},
		{"unix://s", false, false}, {"unix://s,https://b:1", false, true}, {"unix://s,https://b:1", true, false},
	} {
		d := config.Discovery{Endpoints: strings.Split(c.endpoints, ",")}
		if err := checkCredentials(d, c.secure, zap.NewNop()); err != nil {
			t.Errorf("%+v without credentials: %v", c, err)
		}
		d.User = "u"
		if err := checkCredentials(d, c.secure, zap.NewNop()); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
