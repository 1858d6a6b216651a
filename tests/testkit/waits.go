package testkit

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit/wait"
)

// Check ends the test if err is not nil.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Within returns a context that makes a hang fail the test that caused it. It ends after limit, but never before
// wait.Limit, because busy cores can reach any shorter one.
func Within(t testing.TB, limit time.Duration) context.Context {
	return Timeout(t, max(limit, wait.Limit))
}

// Timeout returns a context that ends after exactly limit. It is for a call that may time out in a passing test,
// or whose duration is the subject of the test.
func Timeout(t testing.TB, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// Wait is a policy for polling. Its methods end the test with the last error once Limit has passed.
// It is for attempts that need a timeout of their own, and for emulated machines. Otherwise, use package wait.
type Wait struct {
	Limit   time.Duration // for all attempts
	Attempt time.Duration // for one attempt; zero means the rest of Limit
	Pause   time.Duration // between attempts
}

// Until repeats attempt until it succeeds.
func (w Wait) Until(t testing.TB, attempt func(context.Context) error) {
	t.Helper()
	for deadline := time.Now().Add(w.Limit); ; time.Sleep(w.Pause) {
		end := deadline
		if w.Attempt != 0 {
			end = time.Now().Add(w.Attempt)
		}
		ctx, cancel := context.WithDeadline(t.Context(), end)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// Metric waits until a series of d has reached least, and returns all of d's samples.
func (w Wait) Metric(t testing.TB, d *process.Daemon, series string, least float64) (samples map[string]float64) {
	t.Helper()
	w.Until(t, func(ctx context.Context) (err error) {
		if samples, err = d.Scrape(ctx); err == nil && samples[series] < least {
			err = fmt.Errorf("%s has %s %v, want at least %v\n%s", d.Name, series, samples[series], least, logEnd(d))
		}
		return err
	})
	return samples
}

// Log waits until d has logged text count times.
func (w Wait) Log(t testing.TB, d *process.Daemon, text string, count int) {
	t.Helper()
	w.Until(t, func(context.Context) error {
		if got := strings.Count(d.Log(), text); got < count {
			return fmt.Errorf("%s has logged %q %d times, want %d\n%s", d.Name, text, got, count, logEnd(d))
		}
		return nil
	})
}

// AwaitLog waits until d has logged text. A member's log is asynchronous, so a line can arrive after the response or
// the metric that it explains. Once it has arrived, so have all earlier lines.
func AwaitLog(t testing.TB, d *process.Daemon, text string) {
	t.Helper()
	Wait{Limit: wait.Limit, Pause: 20 * time.Millisecond}.Log(t, d, text, 1)
}

// WholeLog returns the logs of running members, with every line that they have queued so far. A check that a line is
// absent needs this, unless the member has exited or a later line has arrived.
func WholeLog(t testing.TB, members ...*process.Daemon) (log string) {
	t.Helper()
	for _, d := range members {
		marker, client := rand.Text(), d.HTTP()
		client.Timeout = wait.Limit
		response, err := client.Get(d.PagesURL() + "/livez?exclude=" + marker) // a member logs an unknown check's name
		Check(t, err)
		Check(t, response.Body.Close())
		client.CloseIdleConnections()
		AwaitLog(t, d, marker)
		log += d.Log() + "\n"
	}
	return log
}

func logEnd(d *process.Daemon) string {
	log := d.Log()
	return log[max(len(log)-20000, 0):]
}
