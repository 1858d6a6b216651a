package discovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"sluice/tests/testkit/bubble"
)

// fakeService is a registry in memory. Every watch ends at the first change, as one may.
type fakeService struct {
	mu       sync.Mutex // guards below: every member of a test has a goroutine
	revision int64
	kvs      []*mvccpb.KeyValue
	changed  chan struct{} // closed and replaced by every put
	failures int           // calls to fail
	closed   int
}

var errAway = errors.New("the service is away")

func newFakeService(pairs ...string) *fakeService {
	f := &fakeService{revision: 1, changed: make(chan struct{})}
	for i := 0; i < len(pairs); i += 2 {
		f.put(registryRoot+pairs[i], pairs[i+1])
	}
	return f
}

func (f *fakeService) put(key, value string) {
	f.revision++
	i := slices.IndexFunc(f.kvs, func(kv *mvccpb.KeyValue) bool { return string(kv.Key) == key })
	if i < 0 {
		i = len(f.kvs)
		f.kvs = append(f.kvs, &mvccpb.KeyValue{Key: []byte(key), CreateRevision: f.revision})
	}
	f.kvs[i].Value = []byte(value)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeService) fails() error {
	if f.failures == 0 {
		return nil
	}
	f.failures--
	return errAway
}

func (f *fakeService) Get(_ context.Context, key string, opts ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.fails(); err != nil {
		return nil, err
	}
	out := &clientv3.GetResponse{Header: &pb.ResponseHeader{Revision: f.revision}}
	prefix := clientv3.OpGet(key, opts...).RangeBytes() != nil
	for i := len(f.kvs) - 1; i >= 0; i-- { // not in the order of registration
		k := string(f.kvs[i].Key)
		if k == key || prefix && strings.HasPrefix(k, key) {
			out.Kvs = append(out.Kvs, &mvccpb.KeyValue{Key: []byte(k), Value: f.kvs[i].Value, CreateRevision: f.kvs[i].CreateRevision})
		}
	}
	return out, nil
}

func (f *fakeService) Put(_ context.Context, key, value string, _ ...clientv3.OpOption) (*clientv3.PutResponse, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.fails(); err != nil {
		return nil, err
	}
	f.put(key, value)
	return &clientv3.PutResponse{}, nil
}

func (f *fakeService) Watch(ctx context.Context, _ string, opts ...clientv3.OpOption) clientv3.WatchChan {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed, from := f.changed, clientv3.OpGet("", opts...).Rev()
	seen := f.revision >= from // what the watch begins at is already there
	out := make(chan clientv3.WatchResponse, 1)
	go func() {
		defer close(out)
		if !seen {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
		out <- clientv3.WatchResponse{Events: []*clientv3.Event{{}}}
	}()
	return out
}

func (f *fakeService) registry() *Registry {
	return &Registry{
		Token: "t", RequestTimeout: time.Second, Logger: zap.NewNop(),
		Connect: func(context.Context) (Service, func(), error) {
			return f, func() { f.mu.Lock(); defer f.mu.Unlock(); f.closed++ }, nil
		},
	}
}

// Members that come in any order and at any time get the same founders, the oldest registrations; those that come
// too late are refused, and so they are when they come again.
func TestFoundersAgree(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFakeService("t/_config/size", "3")
		const all = 5
		type answer struct {
			founders string
			err      error
		}
		got := make([]answer, all)
		var running sync.WaitGroup
		for i := range all {
			running.Go(func() {
				time.Sleep(time.Duration(i/2) * time.Second) // two at a time
				got[i].founders, got[i].err = f.registry().Join(t.Context(), uint64(0xa0+i), fmt.Sprintf("m%d=http://h:%d", i, i+1))
			})
		}
		running.Wait()
		founders := map[string]int{}
		for i, a := range got {
			var failed *Error
			switch {
			case a.err == nil:
				founders[a.founders]++
				if !strings.Contains(a.founders, fmt.Sprintf("m%d=", i)) {
					t.Errorf("m%d founds %s", i, a.founders)
				}
			case !errors.As(a.err, &failed) || a.err.Error() != "failed to join discovery cluster (discovery: cluster is full)":
				t.Errorf("m%d: %v", i, a.err)
			}
		}
		if len(founders) != 1 || founders[got[0].founders] != 3 {
			t.Errorf("founders %v", founders)
		}
		again, err := f.registry().Join(t.Context(), 0xa0, "m0=http://h:1")
		if err != nil || again != got[0].founders {
			t.Errorf("a founder that starts again: %q %v", again, err)
		}
		if f.closed != all+1 {
			t.Errorf("%d of %d clients closed", f.closed, all+1)
		}
	})
}

// The keys and values are those of etcd's registry.
func TestRegistration(t *testing.T) {
	f := newFakeService("t/_config/size", "1")
	founders, err := f.registry().Join(t.Context(), 0xab12, "m=http://a:1,m=http://b:1")
	if err != nil || founders != "m=http://a:1,m=http://b:1" {
		t.Errorf("%q %v", founders, err)
	}
	last := f.kvs[len(f.kvs)-1]
	if string(last.Key) != "/_etcd/registry/t/members/ab12" || string(last.Value) != founders {
		t.Errorf("registered %s=%s", last.Key, last.Value)
	}
}

func TestRegistryRefusals(t *testing.T) {
	for _, c := range []struct {
		name  string
		pairs []string
		want  error
		text  string
	}{
		{"no size", nil, ErrSizeNotFound, "(discovery: size key not found)"},
		{"another token's size", []string{"u/_config/size", "1"}, ErrSizeNotFound, ""},
		{"not a number", []string{"t/_config/size", "x"}, ErrBadSize, "(discovery: size key is bad)"},
		{"zero", []string{"t/_config/size", "0"}, ErrBadSize, ""},
		{"negative", []string{"t/_config/size", "-1"}, ErrBadSize, ""},
		{"full", []string{"t/_config/size", "1", "t/members/1", "x=http://x:1"}, ErrFull, "(discovery: cluster is full)"},
		{"no URL", []string{"t/_config/size", "2", "t/members/1", "x=garbage"}, ErrInvalidURL, "(discovery: invalid peer URL)"},
		{"same name", []string{"t/_config/size", "2", "t/members/1", "m=http://x:1"}, ErrSameName, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := newFakeService(c.pairs...).registry().Join(t.Context(), 2, "m=http://m:1")
			if !errors.Is(err, c.want) || !strings.HasSuffix(err.Error(), c.text) {
				t.Errorf("%v", err)
			}
		})
	}
}

// What is no registration takes nobody's place.
func TestInvalidRegistration(t *testing.T) {
	f := newFakeService("t/_config/size", "1", "t/members/1", "garbage")
	if founders, err := f.registry().Join(t.Context(), 2, "m=http://m:1"); err != nil || founders != "m=http://m:1" {
		t.Errorf("%q %v", founders, err)
	}
}

// A service that is away is asked again, less and less often, and no longer than the member lives.
func TestRegistryAway(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := newFakeService("t/_config/size", "1")
		f.failures = 7
		begin := time.Now()
		if _, err := f.registry().Join(t.Context(), 2, "m=http://m:1"); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took != (1+2+4+8+16+32+32)*time.Second {
			t.Errorf("took %v", took)
		}
		f.failures = 1 << 30
		ctx, cancel := context.WithTimeoutCause(t.Context(), time.Hour, errAway)
		defer cancel()
		if _, err := f.registry().Join(ctx, 2, "m=http://m:1"); !errors.Is(err, errAway) {
			t.Errorf("%v", err)
		}
	})
}
