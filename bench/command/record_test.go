//go:build long

package command_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice/bench/command/measure"
	"sluice/bench/load/recording"
	"sluice/bench/process"
	"sluice/bench/report/saved"
	"sluice/internal/sleep"
	"sluice/tests/testkit/need"
)

// slowReader delivers bytesPerSecond.
type slowReader struct {
	io.Reader
	bytesPerSecond int
}

func (r slowReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	time.Sleep(time.Duration(n) * time.Second / time.Duration(r.bytesPerSecond))
	return n, err
}

// relay returns the URL of a TCP load balancer that takes the members in turn, and limits the speed of their responses.
func relay(t *testing.T, bytesPerSecond int, members ...*process.Daemon) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	context.AfterFunc(t.Context(), func() { _ = listener.Close() })
	forward := func(to net.Conn, from io.Reader) {
		_, _ = io.Copy(to, from) // until either side closes
		_ = to.Close()
	}
	go func() {
		for i := 0; ; i++ {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			address := strings.TrimPrefix(members[i%len(members)].Client, "http://")
			out, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
			if err != nil {
				_ = in.Close()
				continue
			}
			go forward(out, in)
			go forward(in, slowReader{out, bytesPerSecond})
		}
	}()
	return "http://" + listener.Addr().String()
}

// keepPutting writes a value to /app/key 20 times a second, until the test ends.
func keepPutting(t *testing.T, d *process.Daemon, valueBytes int) {
	t.Helper()
	c, value := connect(t, d), strings.Repeat("v", valueBytes)
	go func() {
		for sleep.For(t.Context(), 50*time.Millisecond) {
			_, _ = c.Put(t.Context(), "/app/key", value) // most of them will do
		}
	}()
}

func TestRecorderThatFallsBehindFails(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	keepPutting(t, d, 200_000)
	var runs []*program
	for _, prefix := range []string{"", "/app/"} {
		runs = append(runs, start(t, nil, "bench", "record", "--endpoints", relay(t, 250_000, d), "--prefix", prefix,
			"--duration", "4s", "--out", filepath.Join(t.TempDir(), "slow.rec")))
	}
	for _, p := range runs {
		wantAll(t, p.finish(1), "the watch fell behind", "nearer to the cluster")
	}
}

func TestCountersBehindALoadBalancerAreThoseOfOneMember(t *testing.T) {
	t.Parallel()
	cluster, err := process.NewCluster([]string{need.Sluice(t), need.Sluice(t), need.Sluice(t)}, t.TempDir(), false)
	must(t, err)
	for _, d := range cluster.Members {
		t.Cleanup(d.Kill)
	}
	must(t, cluster.Start(t.Context()))
	for i, d := range cluster.Members { // any two members differ by 300 reads or more
		c := connect(t, d)
		for range 300 * i {
			_, err := c.Get(t.Context(), "k")
			must(t, err)
		}
	}
	keepPutting(t, cluster.Members[0], 10)
	files, runs := []string{}, []*program{}
	for i := range cluster.Members {
		m, file := cluster.Members, filepath.Join(t.TempDir(), "balanced.rec")
		endpoint := relay(t, noSpeedMax, m[i], m[(i+1)%3], m[(i+2)%3])
		p := start(t, nil, "bench", "record", "--endpoints", endpoint, "--duration", "2s", "--out", file)
		files, runs = append(files, file), append(runs, p)
	}
	for i, p := range runs {
		p.finish(0)
		r, err := recording.Read(t.Context(), files[i])
		must(t, err)
		if r.Rates == nil || r.Rates.Reads > 20 { // the other recorders read too
			t.Errorf("got %+v, %s", r.Rates, r.Unmetered)
		}
	}
}

func TestRunIsRefusedIfTheQuotaIsUnknown(t *testing.T) {
	t.Parallel()
	d := startMember(t, need.Sluice(t))
	h2c := new(http.Protocols)
	h2c.SetUnencryptedHTTP2(true)
	proxy := &httputil.ReverseProxy{Transport: &http.Transport{Protocols: h2c}, Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(d.Client, "://")
	}}
	routes := http.NewServeMux()
	routes.Handle("/", proxy)
	routes.Handle("/metrics", http.NotFoundHandler())
	routes.Handle("/etcdserverpb.Maintenance/Status", http.NotFoundHandler())
	front := httptest.NewUnstartedServer(routes)
	front.Config.Protocols = new(*h2c)
	front.Config.Protocols.SetHTTP1(true)
	front.Start()
	t.Cleanup(front.Close)
	out := start(t, nil, "bench", "--workload", "put", "--ops", "100", "--endpoints", front.URL).finish(1)
	wantAll(t, out, "neither in its status nor in its metrics")
}

func TestProfileCannotReplaceTheRecording(t *testing.T) {
	t.Parallel()
	file := writeRecording(t, oneWrite+oneSecond)
	wantAll(t, start(t, nil, "bench", "--replay", file, "--cpuprofile", file).finish(2), "would be overwritten")
}

func TestSignalEndsTheReadingOfARecording(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "endless.rec")
	must(t, syscall.Mkfifo(pipe, 0o600))
	p := start(t, nil, "bench", "--replay", pipe)
	writing, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns once the program reads
	must(t, err)
	defer func() { must(t, writing.Close()) }()
	must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	wantAll(t, p.finish(1), "interrupted")
}

func TestOverloadedReplayEndsSoonAfterItsTime(t *testing.T) {
	t.Parallel()
	file := writeRecording(t, oneWrite+`{"end":{"seconds":1,"share":1,"rates":{"members":1,"reads":5e6}}}`+"\n")
	results, began := filepath.Join(t.TempDir(), "run.json"), time.Now()
	start(t, nil, "bench", "--replay", file, "--speed", "1000", "--json", results).finish(0)
	r, err := saved.Read[measure.StageResults](results)
	must(t, err)
	if took := time.Since(began); took > 40*time.Second || r.Run.Failed == 0 {
		t.Errorf("took %v, with %d failed requests", took, r.Run.Failed)
	}
}
