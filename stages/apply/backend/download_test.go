package backend

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// slowCheck is a download whose check ends with the error sent to verdict.
type slowCheck struct {
	io.ReadCloser
	size    int64
	verdict chan error
	read    atomic.Int64
}

func (c *churner) downloadWithSlowCheck() *slowCheck {
	c.t.Helper()
	d := &slowCheck{verdict: make(chan error)}
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel() // must not end the download
	defer c.serve(uint64(c.round))()
	var err error
	d.size, d.ReadCloser, err = c.Download(ctx, func(ctx context.Context, _ Reader) error {
		select {
		case err := <-d.verdict:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = d.Close() })
	return d
}

func (d *slowCheck) Read(p []byte) (int, error) {
	n, err := d.ReadCloser.Read(p)
	d.read.Add(int64(n))
	return n, err
}

// copyTo reads the whole download in the background.
func (d *slowCheck) copyTo(w io.Writer) <-chan error {
	ended := make(chan error, 1)
	go func() {
		_, err := io.Copy(w, d)
		ended <- err
	}()
	return ended
}

func TestDownloadFlowsDuringItsCheckAndCompletesAfterIt(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startChurner(t, Config{}, 1<<40)
		d := c.downloadWithSlowCheck()
		var file bytes.Buffer
		ended := d.copyTo(&file)
		for chunks := int64(1); chunks <= 3; chunks++ {
			synctest.Wait()
			if d.read.Load() != chunks*streamChunkBytes {
				t.Fatalf("read %d bytes, want %d chunks", d.read.Load(), chunks)
			}
			wait.Advance(uncheckedInterval)
		}
		c.churn(2)
		d.verdict <- nil
		if err := <-ended; err != nil || d.read.Load() != d.size {
			t.Fatalf("read %d of %d bytes: %v", d.read.Load(), d.size, err)
		}
		checkWithBolt(t, file.Bytes())
	})
}

func TestDownloadWithholdsItsEndHoweverLongTheCheckTakes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		d := startChurner(t, Config{}, 1<<40).downloadWithSlowCheck()
		ended := d.copyTo(io.Discard)
		wait.Advance(time.Duration(d.size/streamChunkBytes) * uncheckedInterval)
		damage := errors.New("damage")
		d.verdict <- damage
		if err := <-ended; !errors.Is(err, damage) || d.size-d.read.Load() <= withheldBytes-streamChunkBytes {
			t.Errorf("read %d of %d bytes: %v", d.read.Load(), d.size, err)
		}
	})
}

func TestClosingADownloadEndsItsCheckAndItsReader(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		d := startChurner(t, Config{}, 1<<40).downloadWithSlowCheck()
		ended := d.copyTo(io.Discard)
		synctest.Wait()
		_ = d.Close()
		if err := <-ended; !errors.Is(err, errStreamClosed) {
			t.Errorf("the reader got %v", err)
		}
		synctest.Wait()
		select {
		case d.verdict <- nil:
			t.Error("the check is still running")
		default:
		}
	})
}
