package repair

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"sluice/runtime/dbcheck"
	"sluice/runtime/start/bootstrap"
	"sluice/runtime/workers/announce"
	"sluice/runtime/workers/worker"
	"sluice/stages/apply"
	"sluice/stages/apply/auth"
	"sluice/stages/apply/backend"
	"sluice/stages/apply/members"
)

var errPinned = errors.New("reached the snapshot")

// store is a donor's database with only the requester, member 2, in it.
type store struct{ members *members.Table }

func (store) Get(backend.Bucket, []byte) []byte                           { return nil }
func (store) Scan(backend.Bucket, []byte, []byte, func(k, v []byte) bool) {}
func (store) Put(backend.Bucket, []byte, []byte)                          {}
func (store) Delete(backend.Bucket, []byte)                               {}
func (store) Size() (total, inUse int64)                                  { return 1, 1 }
func (store) Snapshot(context.Context) (*backend.SnapshotStream, error)   { return nil, errPinned }

func (s store) Tables() apply.Tables { return apply.Tables{Members: s.members, Auth: &auth.Table{}} }

func newStore(t *testing.T) store {
	set, err := members.Load(store{}, store{}, 1, 0)
	if err == nil {
		err = set.Apply(members.Add(members.Member{ID: 2, PeerURLs: []string{"http://127.0.0.1:2"}}))
	}
	if err != nil {
		t.Fatal(err)
	}
	return store{set.Table()}
}

// newDonor returns a donor that has applied as many entries as it has committed no-ops. Each no-op first calls wait.
func newDonor(t *testing.T, wait func()) *Donor {
	var applied atomic.Uint64
	return NewDonor(worker.Env{ID: 1, Log: zap.NewNop(), RequestTimeout: time.Minute}, DonorConfig{
		Enabled: true, Store: newStore(t), Applied: applied.Load,
		Status:     func() announce.Status { return announce.Status{PassAgreed: true} },
		CommitNoop: func(context.Context) error { wait(); applied.Add(1); return nil },
	})
}

func refusalOf(d *Donor, lastIndex uint64) error {
	var response bytes.Buffer
	body := request{Member: 2, LastIndex: lastIndex}.encode()
	if err := d.ServeCopy(context.Background(), body, &response); err != nil {
		return err
	}
	_, err := readHeader(bufio.NewReader(&response))
	return err
}

func TestDonorCommitsALimitedNumberOfNoops(t *testing.T) {
	for last, want := range map[uint64]string{
		0: errPinned.Error(), noopsMax - 1: errPinned.Error(),
		noopsMax: "has applied entry 4096", 1<<64 - 1: "entry 4096",
	} {
		d := newDonor(t, func() {})
		expect(t, "request", refusalOf(d, last), want)
		if got, want := d.cfg.Applied(), min(last, noopsMax-1)+1; got != want {
			t.Errorf("log up to %d: %d no-ops, want %d", last, got, want)
		}
	}
}

func TestDonorServesOneDownloadAtATime(t *testing.T) {
	entered, release := make(chan struct{}, 2), make(chan struct{})
	d := newDonor(t, func() { entered <- struct{}{}; <-release })
	first := make(chan error)
	go func() { first <- refusalOf(d, 0) }()
	<-entered
	expect(t, "second", refusalOf(d, 0), errBusy.Error())
	close(release)
	expect(t, "first", <-first, errPinned.Error())
	expect(t, "third", refusalOf(d, 0), errPinned.Error())
}

// cannedDonor offers one byte, then sends its header and that many zeros.
type cannedDonor struct {
	Transport
	header
}

func (d cannedDonor) Request(_ context.Context, _, _ uint64, _, name string, _ []byte) (io.ReadCloser, error) {
	var response bytes.Buffer
	if name == CallOffer {
		return io.NopCloser(&response), json.NewEncoder(&response).Encode(header{Bytes: 1})
	}
	err := json.NewEncoder(&response).Encode(d.header)
	data := make([]byte, d.Bytes)
	sum := sha256.Sum256(data)
	response.Write(append(data, sum[:]...))
	return io.NopCloser(&response), err
}

func TestUnusableDownloadLeavesNoFile(t *testing.T) {
	const room = 1 << 14
	for want, h := range map[string]header{
		"ends at entry 10, the log at 10": {Index: 10, Bytes: room},
		"is damaged":                      {Index: 11, Bytes: room},
		"volume is full":                  {Index: 11, Bytes: room + 1},
	} {
		c := Config{
			Storage: bootstrap.Config{SnapDir: t.TempDir()}, Transport: cannedDonor{header: h},
			CheckRoom: func(bytes int64) error {
				if bytes > room {
					return errors.New("volume is full")
				}
				return nil
			},
		}
		_, err := c.downloadAny(t.Context(), &bootstrap.Log{LastIndex: 10}, []string{"peer"})
		expect(t, "download", err, want)
		if files, _ := os.ReadDir(c.Storage.SnapDir); len(files) > 0 || !errors.Is(err, errNoDonor) {
			t.Errorf("%s: left %v with error %v, want no file and another attempt", want, files, err)
		}
	}
}

func TestCopyMustMatchItsHeaderAndListTheMember(t *testing.T) {
	facts := dbcheck.Facts{Index: 9, Term: 3, Members: newStore(t).members}
	expect(t, "match", checkCopy(facts, header{Index: 9, Term: 3}, 2), "")
	expect(t, "index", checkCopy(facts, header{Index: 10, Term: 3}, 2), "announced entry 10")
	expect(t, "term", checkCopy(facts, header{Index: 9, Term: 2}, 2), "in term 2")
	expect(t, "member", checkCopy(facts, header{Index: 9, Term: 3}, 5), "does not list")
}
