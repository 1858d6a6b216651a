package cli

import (
	"errors"
	"net/http"
	"os"
	"testing"
	"time"

	"sluice/tests/testkit/need"
	"sluice/tests/testkit/wait"
)

func TestServersOutliveTheReaderOfTheirLog(t *testing.T) {
	member, gateway := need.Address(t), need.Address(t)
	serveWithBrokenLog(t, member, "--listen-client-urls=http://"+member, "--advertise-client-urls=http://"+member,
		"--listen-peer-urls=http://"+need.Address(t))
	serveWithBrokenLog(t, gateway, "gateway", "start", "--endpoints="+member, "--listen-addr="+gateway)
}

// serveWithBrokenLog starts a program whose standard error has no reader, and waits for a response from address.
func serveWithBrokenLog(t *testing.T, address string, args ...string) {
	t.Helper()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd := command(t, t.TempDir(), nil, args...)
	cmd.Stderr = writer
	if err := errors.Join(reader.Close(), cmd.Start(), writer.Close()); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // its result is in ProcessState
		close(ended)
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
	})
	client := http.Client{Timeout: time.Second}
	wait.For(t, "a response from "+address, func() bool {
		select {
		case <-ended:
			t.Fatalf("%v ended: %v", args, cmd.ProcessState)
		default:
		}
		response, err := client.Get("http://" + address + "/version")
		return err == nil && response.Body.Close() == nil
	})
}
