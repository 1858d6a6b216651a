//go:build long

package command_test

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// A delay is a lower bound, which a busy machine cannot break.
func TestSlowDiskDelaysTheWritesOfALocalMember(t *testing.T) {
	t.Parallel()
	const delay = 100 * time.Millisecond
	port := freePort(t)
	p, _ := startLocal(t, nil, "--members=1", "--port", fmt.Sprint(port), "--slow-disk", delay.String())
	wantAll(t, p.stdout.String(), "every sync takes 100ms longer")
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{fmt.Sprint("127.0.0.1:", port)}, Logger: zap.NewNop()})
	must(t, err)
	defer func() { must(t, c.Close()) }()
	for range 3 {
		began := time.Now()
		_, err := c.Put(t.Context(), "k", "v")
		must(t, err)
		if took := time.Since(began); took < delay {
			t.Errorf("a put took %v", took)
		}
	}
	must(t, p.cmd.Process.Signal(os.Interrupt))
	p.finish(0)
}

func TestBadSlowDisksAreUsageErrors(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"local --slow-disk 300":                         "such as m1=300ms",
		"local --slow-disk -1ms":                        "such as 5ms",
		"local --slow-disk leader=1ms":                  "such as m1=300ms",
		"local --slow-disk m0=1ms":                      "such as m1=300ms",
		"local --slow-disk m4=1ms":                      "needs --members 4 or more",
		"local --slow-disk m1=1ms --slow-disk m2=1ms":   "only once",
		"bench --slow-disk m2=1ms":                      "needs --members 2 or more",
		"bench --slow-disk 2ms --endpoints 127.0.0.1:1": "cannot be used with --endpoints",
	} {
		p := start(t, nil, strings.Fields(args)...)
		p.finish(2)
		wantAll(t, strings.Join(strings.Fields(p.stderr.String()), " "), want)
	}
}
