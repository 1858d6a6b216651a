package statuspage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"sluice/mailbox"
	"sluice/server/report"
	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
	"sluice/tracing"
	"sluice/tracing/metrics"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake is a cluster of three: this member, 1, and two others whose answers a test decides.
func fake(change func(*Config)) *Pipeline {
	cfg := Config{
		Metrics: metrics.New(false), Version: "0.1", Cluster: 0xc1, Self: 1,
		Members: func() []Known {
			return []Known{{ID: 3, Name: "a"}, {ID: 1, Name: "b"}, {ID: 2, Name: "c", Learner: true}}
		},
		Standing: func() (leader, term uint64) { return 3, 7 },
		State:    func() *report.Figures { return &report.Figures{Raft: report.Raft{State: "follower", Term: 7}} },
		Ask: func(context.Context, uint64, []byte) ([]byte, error) {
			return json.Marshal(report.Figures{Version: "0.1", Reads: 5})
		},
	}
	if change != nil {
		change(&cfg)
	}
	return New(cfg)
}

func get(p *Pipeline, path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, "http://member:2379"+path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	p.Handler().ServeHTTP(w, r)
	return w
}

// Rates and percentiles are those of the last ten seconds, the worst that of the last two.
func TestWindows(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		box := mailbox.New[int](mailbox.Config{Name: "persist", Capacity: 1000})
		stage := tracing.NewStage("persist", nil)
		p := fake(nil)
		p.cfg.Metrics.AddTurns("client", func() metrics.Turns { return metrics.Turns{Waiting: 5, Bytes: 600, Clients: 3} })
		p.cfg.Metrics.SetFlow(func() []mailbox.Metered { return []mailbox.Metered{box} }, []*metrics.Stage{stage.Meter()})
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go p.Run(ctx)
		synctest.Wait()
		send, receive := box.Sender(mailbox.Refuse), box.Receiver()
		work := func(n int, took time.Duration) {
			for range n {
				if err := send.Send(ctx, 1); err != nil {
					t.Fatal(err)
				}
				stage.Record(tracing.Stamp{Out: int64(took), Count: 2, Sync: took / 2})
			}
			if _, err := receive.TryReceive(nil); err != nil {
				t.Fatal(err)
			}
		}
		for range 30 { // what is older than ten seconds does not count
			work(100, 50*time.Millisecond)
			wait.Advance(time.Second)
		}
		for range 12 {
			work(100, 3*time.Millisecond)
			wait.Advance(time.Second)
		}
		f := p.Figures()
		if f.Window < 9.5 || f.Window > 11.5 {
			t.Errorf("a window of %g s", f.Window)
		}
		if got, want := fmt.Sprint(f.Turns), "[{client 5 600 3}]"; got != want {
			t.Errorf("in turn %s, want %s", got, want)
		}
		b, s := f.Mailboxes[0], f.Stages[0]
		if math.Abs(b.Rate-100) > 15 || b.Batch != 100 || b.Stage != "persist" {
			t.Errorf("mailbox %+v, want 100 a second, 100 at once", b)
		}
		if s.Service.P99 < 2048 || s.Service.P99 > 4096 || s.Service.Worst != 4096 || s.Batch != 2 || s.Fsync.P50 < 1024 {
			t.Errorf("stage %+v, want 3 ms", s)
		}
		work(1, 300*time.Millisecond)
		if got := p.Figures().Stages[0].Service; got.Worst < 262144 || got.P99 > 4096 {
			t.Errorf("one long batch among a thousand: %+v", got)
		}
		wait.Advance(4 * time.Second)
		if got := p.Figures().Stages[0].Service.Worst; got != 0 {
			t.Errorf("the worst of two idle seconds is %g", got)
		}
	})
}

// A member that does not answer is shown by what it told last, then by nothing; one of another kind as such. Nobody
// waits for longer than askMax, and who asks at the same time asks the members once.
func TestMembersThatDoNotAnswer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		hang, asked := false, 0
		p := fake(func(c *Config) {
			answer := c.Ask
			c.Ask = func(ctx context.Context, id uint64, _ []byte) ([]byte, error) {
				switch {
				case id == 2:
					return nil, ErrForeign
				case hang:
					<-ctx.Done()
					return nil, ctx.Err()
				}
				asked++
				return answer(ctx, id, nil)
			}
		})
		look := func(reach report.Reach, figures bool) report.Member {
			t.Helper()
			began := time.Now()
			c := p.Cluster(t.Context())
			if took := time.Since(began); took > askMax {
				t.Errorf("the answer took %v", took)
			}
			if c.Members[0].Name != "b" || c.Leader != "3" || c.Term != 7 {
				t.Errorf("this member is not the first of %+v", c)
			}
			if m := c.Members[2]; m.Reach != report.Foreign || m.Figures != nil || !m.Learner {
				t.Errorf("the one of another kind is %+v", m)
			}
			m := c.Members[1]
			if m.Reach != reach || (m.Figures != nil) != figures {
				t.Errorf("%s with figures %t, want %s and %t", m.Reach, m.Figures != nil, reach, figures)
			}
			return m
		}
		look(report.Live, true)
		look(report.Live, true)
		if asked != 1 {
			t.Errorf("asked %d times at once", asked)
		}
		hang = true
		wait.Advance(time.Second)
		if m := look(report.Late, true); m.Age < 1000 || m.Age > 2000 || m.Why != "no answer" {
			t.Errorf("late: %+v", m)
		}
		wait.Advance(lateMax)
		look(report.Silent, false)
		hang = false
		wait.Advance(time.Second)
		look(report.Live, true)
	})
}

// An answer that is too long or none at all is one that did not come.
func TestBadAnswers(t *testing.T) {
	for _, body := range []string{"{", strings.Repeat(" ", answerBytesMax+1)} {
		p := fake(func(c *Config) {
			c.Ask = func(context.Context, uint64, []byte) ([]byte, error) { return []byte(body), nil }
		})
		if m := p.Cluster(t.Context()).Members[1]; m.Reach != report.Silent || m.Figures != nil {
			t.Errorf("%.10q is taken for figures: %+v", body, m)
		}
	}
}

// Pages of another origin see nothing, whoever they are opened by; nothing but GET is served, and nobody is told that
// other origins may read.
func TestForeignPages(t *testing.T) {
	p := fake(nil)
	for _, c := range []struct {
		path   string
		header []string
		want   int
	}{
		{JSONPath, nil, 200},
		{JSONPath, []string{"Sec-Fetch-Site", "same-origin"}, 200},
		{JSONPath, []string{"Sec-Fetch-Site", "none"}, 200},
		{JSONPath, []string{"Origin", "http://member:2379"}, 200},
		{JSONPath, []string{"Sec-Fetch-Site", "cross-site"}, 403},
		{JSONPath, []string{"Sec-Fetch-Site", "same-site"}, 403},
		{JSONPath, []string{"Origin", "http://evil.example"}, 403},
		{JSONPath, []string{"Origin", "http://member:80"}, 403},
		{JSONPath, []string{"Origin", "null"}, 403},
		{PagePath, nil, 200},
		{PagePath, []string{"Sec-Fetch-Site", "cross-site"}, 200}, // a link: there are no figures in the page
		{PagePath, []string{"Origin", "http://evil.example"}, 403},
		{RunbooksPath, nil, 200},
		{PagePath + "/x", nil, 404},
	} {
		w := get(p, c.path, c.header...)
		if w.Code != c.want {
			t.Errorf("%s %v: %d, want %d", c.path, c.header, w.Code, c.want)
		}
		for name := range w.Header() {
			if strings.HasPrefix(name, "Access-Control-") {
				t.Errorf("%s %v: answered with %s", c.path, c.header, name)
			}
		}
	}
	for _, method := range []string{"POST", "PUT", "OPTIONS", "HEAD", "DELETE"} {
		w := httptest.NewRecorder()
		p.Handler().ServeHTTP(w, httptest.NewRequest(method, JSONPath, nil))
		if w.Code != http.StatusMethodNotAllowed {
			t.Errorf("%s: %d", method, w.Code)
		}
	}
}

// While authentication is on only who shows the token of root sees figures.
func TestRootOnly(t *testing.T) {
	p := fake(func(c *Config) {
		c.Allowed = func(_ context.Context, token string) error {
			if token != "root.1" {
				return errors.New("permission denied")
			}
			return nil
		}
	})
	for token, want := range map[string]int{"": 401, "alice.1": 401, "root.1": 200, "Bearer root.1": 200} {
		w := get(p, JSONPath, "Authorization", token)
		if w.Code != want {
			t.Errorf("token %q: %d, want %d", token, w.Code, want)
		}
		if want == 401 && strings.Contains(w.Body.String(), "mailboxes") {
			t.Errorf("token %q: figures are shown", token)
		}
	}
	if w := get(p, PagePath); w.Code != 200 || strings.Contains(w.Body.String(), "permission") {
		t.Errorf("the page itself: %d", w.Code)
	}
}

// The page is one piece: its policy lets nothing run but what it has, and nothing is loaded but its figures.
func TestPolicy(t *testing.T) {
	w := get(fake(nil), PagePath)
	policy := w.Header().Get("Content-Security-Policy")
	for _, part := range []string{"default-src 'none'", "connect-src 'self'", "frame-ancestors 'none'", "form-action 'none'", "base-uri 'none'"} {
		if !strings.Contains(policy, part) {
			t.Errorf("the policy lacks %s: %s", part, policy)
		}
	}
	for _, loose := range []string{"unsafe", "*", "http:", "https:"} {
		if strings.Contains(policy, loose) {
			t.Errorf("the policy has %s: %s", loose, policy)
		}
	}
	text := w.Body.String()
	for _, name := range []string{"/*style*/", "/*script*/", "src=\"http", "href=\"http", "innerHTML", " style=\""} {
		if strings.Contains(text, name) {
			t.Errorf("the page has %s", name)
		}
	}
	style := text[strings.Index(text, "<style>")+len("<style>") : strings.Index(text, "</style>")]
	script := text[strings.Index(text, "<script>")+len("<script>") : strings.LastIndex(text, "</script>")]
	if !strings.Contains(policy, "style-src "+hash(style)+";") || !strings.Contains(policy, "script-src "+hash(script)+";") {
		t.Errorf("the policy is of another page: %s", policy)
	}
}

// No figure can hold what a client has stored: there are no bytes and no free maps in the answer.
func TestFiguresHoldNoData(t *testing.T) {
	var walk func(reflect.Type)
	walk = func(kind reflect.Type) {
		switch kind.Kind() {
		case reflect.Pointer:
			walk(kind.Elem())
		case reflect.Slice:
			if kind.Elem().Kind() == reflect.Uint8 {
				t.Errorf("%v has bytes", kind)
			}
			walk(kind.Elem())
		case reflect.Map, reflect.Interface:
			t.Errorf("%v may hold anything", kind)
		case reflect.Struct:
			if kind == reflect.TypeFor[time.Time]() {
				return
			}
			for i := range kind.NumField() {
				name := strings.ToLower(kind.Field(i).Name)
				if name == "key" || name == "value" || name == "token" {
					t.Errorf("%v has a field %s", kind, name)
				}
				walk(kind.Field(i).Type)
			}
		}
	}
	walk(reflect.TypeFor[report.Cluster]())
}
