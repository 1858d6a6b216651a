package archive

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	"sluice/runtime/backup/archive/format"
	"sluice/runtime/backup/archive/replay"
	"sluice/runtime/backup/archive/store"
)

// observed is a reader's store that records its listings and can spoil downloads.
type observed struct {
	store.Store
	get func(name string, data []byte) ([]byte, error)

	mu     sync.Mutex
	listed int
}

func (o *observed) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := o.Store.Get(ctx, name)
	if err != nil || o.get == nil {
		return data, err
	}
	return o.get(name, data)
}

func (o *observed) List(ctx context.Context, dir string, within store.Span) ([]string, error) {
	names, err := o.Store.List(ctx, dir, within)
	if strings.HasSuffix(dir, format.LogDir) {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.listed += len(names)
	}
	return names, err
}

// observe makes the rig read through the returned store.
func (r *rig) observe() *observed {
	o := &observed{Store: r.store.Store}
	r.source = replay.Over(o)
	return o
}

func (r *rig) requestBase() {
	r.put(1)
	must(r.t, r.stage.RequestBase(r.t.Context(), r.applied.Load()))
	settle()
	if s := r.status(); s.Base != r.applied.Load() {
		r.t.Fatalf("no base was taken: %+v", s)
	}
}

func TestRestoreListsOnlyTheChainsAroundItsTarget(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		const chains, perChain = 12, 5
		var middle replay.Target
		var revision int64
		for i := range chains {
			if target, at := r.moment(); i == chains/2 {
				middle, revision = target, at
			}
			r.write(perChain - 2)
			r.requestBase()
		}
		o := r.observe()
		for target, want := range map[replay.Target]int64{{}: r.Revision(), {Revision: revision}: revision, middle: revision} {
			o.listed = 0
			r.restores(target, want)
			if o.listed > 3*perChain {
				t.Errorf("%+v has listed %d of %d segments", target, o.listed, chains*perChain)
			}
		}
	})
}

func TestRestoreOutlastsAnOutageAndBadDownloads(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		revision := r.write(3)
		var altered sync.Map
		until := time.Now().Add(2 * time.Minute)
		r.observe().get = func(name string, data []byte) ([]byte, error) {
			if time.Now().Before(until) {
				return nil, errStore
			}
			if _, again := altered.LoadOrStore(name, true); !again {
				data[len(data)/2] ^= 1
			}
			return data, nil
		}
		r.restores(replay.Target{}, revision)
	})
}

func TestVerifyPassesWhileTheClusterPrunes(t *testing.T) {
	withRig(t, Options{Keep: 20 * time.Second}, nil, func(t *testing.T, r *rig) {
		r.write(20)
		var once sync.Once
		r.observe().get = func(name string, data []byte) ([]byte, error) {
			if strings.Contains(name, format.BaseDir) {
				once.Do(func() { r.write(8) })
			}
			return data, nil
		}
		if problems := r.problems(); problems != "" {
			t.Error(problems)
		}
	})
}

func TestLostPartsOfAnIdleClusterAreListedAndReplaced(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		revision := r.write(1)
		must(t, os.Remove(r.objects(format.PartDir)[1]))
		histories, err := r.source.List(t.Context())
		must(t, err)
		if h := histories[0]; len(h.Ranges) > 0 || !strings.Contains(h.Holes[0].Error(), "parts of the base") {
			t.Errorf("listed %+v", h)
		}
		time.Sleep(2*surveyInterval + 5*time.Second)
		r.restores(replay.Target{}, revision)
		if s := r.status(); s.GapBefore != revision {
			t.Errorf("the loss is not reported: %+v", s)
		}
	})
}

func TestBaseThatLosesItsLabelAndLastPartIsReplaced(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		r.put(objectBytes)
		r.requestBase()
		parts := r.objects(format.PartDir)
		for _, file := range append(parts[len(parts)-2:], parts[1]) {
			must(t, os.Remove(file))
		}
		time.Sleep(3 * surveyInterval)
		r.restores(replay.Target{}, r.Revision())
	})
}

func TestPruningLeavesForeignFilesAlone(t *testing.T) {
	withRig(t, Options{Keep: 20 * time.Second}, nil, func(t *testing.T, r *rig) {
		history := filepath.Dir(filepath.Dir(r.objects(format.BaseDir)[0]))
		foreign := filepath.Join(history, format.BaseDir, ".snapshot", "hourly")
		must(t, os.MkdirAll(foreign, 0o700))
		r.write(70)
		if _, err := os.Stat(foreign); err != nil || r.status().Problem != "" || r.sound(1)[0].First.Revision == 2 {
			t.Errorf("stat gives %v, and the status is %+v", err, r.status())
		}
	})
}

func TestVanishedDirectoryIsNotCreatedAgain(t *testing.T) {
	withRig(t, Options{}, nil, func(t *testing.T, r *rig) {
		must(t, os.RemoveAll(r.source.URL))
		time.Sleep(3 * surveyInterval)
		if _, err := os.Stat(r.source.URL); err == nil || !strings.Contains(r.status().Problem, "mounted") {
			t.Errorf("stat gives %v, and the status is %+v", err, r.status())
		}
	})
}

func TestIntervalSpacesTheUploads(t *testing.T) {
	withRig(t, Options{Interval: 10 * time.Second}, nil, func(t *testing.T, r *rig) {
		r.write(30)
		if n := len(r.objects(format.LogDir)); n < 6 || n > 7 {
			t.Errorf("%d segments in a minute", n)
		}
	})
}

func TestIdentityFileMayHaveStrayWhitespace(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	must(t, err)
	withRig(t, Options{Recipients: key.Recipient().String() + "\n"}, nil, func(t *testing.T, r *rig) {
		r.source.IdentityFile = filepath.Join(t.TempDir(), "key")
		must(t, os.WriteFile(r.source.IdentityFile, []byte("\ufeff # key\r\n  \r\n "+key.String()+" \r\n"), 0o600))
		r.sound(1)
		must(t, os.WriteFile(r.source.IdentityFile, []byte("# key\n"+key.Recipient().String()), 0o600))
		r.refuses(replay.Target{}, "line 2")
	})
}
