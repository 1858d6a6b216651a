//go:build integration || long

package guest

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// bootMode tells testdata/init.sh what to start.
type bootMode string

const (
	withSystemd bootMode = "systemd"
	// asNode is withSystemd with coarse timers. The short sleeps of a dozen Go programs would keep the emulator busy.
	asNode    bootMode = "systemd highres=off"
	agentOnly bootMode = "agent" // boots several times faster
)

// kernelArgs make emulation cheaper. With norandmaps, QEMU translates a shared library once, not for every process.
// The emulated kernel now and then panics as it starts, and then boots again. A later panic fails the test.
const kernelArgs = "console=ttyS0 quiet norandmaps nokaslr mitigations=off nowatchdog no_timer_check tsc=reliable " +
	"init_on_alloc=0 cryptomgr.notests panic=-1 systemd.show_status=1"

// filesDisk returns the disk that a guest mounts at /mnt. It has the scripts in testdata, the program load, and files,
// which maps names on the disk to paths on the host.
func filesDisk(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	must(t, host(".", `cp -r testdata "$1/files"; cp "$2" "$1/files"`, dir, artifact(t, buildDir, "load")))
	for name, path := range files {
		must(t, host(dir, `mkdir -p "$(dirname "files/$2")"; cp -rL "$1" "files/$2"`, path, name))
	}
	must(t, host(dir, "mke2fs -q -t ext4 -O ^has_journal -d files files.img 1G; rm -r files"))
	return filepath.Join(dir, "files.img")
}

// machine is a running guest. Its root disk survives a reboot, and is discarded when the emulator ends.
type machine struct {
	emulator *process.Daemon
	console  string   // a file
	agent    net.Conn // to testdata/agent.sh
	output   *bufio.Reader
}

// listen returns a socket for the emulator to connect to.
func listen(t *testing.T) *net.UnixListener {
	t.Helper()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(testkit.ShortDir(t), "socket")})
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// boot starts a guest and waits for its agent. Its CPU lacks the CRC instructions, which QEMU emulates slowly.
func boot(t *testing.T, mode bootMode, files string, qemuArgs ...string) *machine {
	t.Helper()
	m, l := &machine{console: filepath.Join(t.TempDir(), "console")}, listen(t)
	if mode != agentOnly {
		// While the guest computes, its clock counts instructions. A slow or busy host then causes no timeout in it.
		qemuArgs = append(qemuArgs, "-icount", "shift=1")
	}
	m.emulator = process.Command("qemu-system-x86_64", slices.Concat(strings.Fields(`
		-accel tcg,tb-size=512 -machine q35,sata=off,smbus=off -cpu qemu64 -m 3072 -nic none -nodefaults -display none
		-device virtio-rng-pci -device virtio-serial-pci -device virtserialport,chardev=agent`), []string{
		"-kernel", artifact(t, imageDir, "vmlinuz"), "-initrd", artifact(t, imageDir, "initrd"),
		"-append", kernelArgs + " boot_mode=" + string(mode),
		"-serial", "file:" + m.console, "-chardev", "socket,id=agent,path=" + l.Addr().String(),
		"-drive", "format=raw,if=virtio,cache=unsafe,snapshot=on,file=" + artifact(t, imageDir, "root.img"),
		"-drive", "format=raw,if=virtio,readonly=on,file=" + files,
	}, qemuArgs), "")
	must(t, m.emulator.Spawn())
	t.Cleanup(m.emulator.Kill)

	must(t, l.SetDeadline(time.Now().Add(time.Minute)))
	var err error
	if m.agent, err = l.Accept(); err != nil {
		t.Fatalf("%v\n%s", err, m.emulator.Log())
	}
	t.Cleanup(func() { _ = m.agent.Close() })
	m.output = bufio.NewReader(m.agent)
	m.readUntil(t, "@@ready")
	return m
}

// readUntil returns the output before the next line that starts with mark, and the rest of that line.
func (m *machine) readUntil(t *testing.T, mark string) (before, rest string) {
	t.Helper()
	must(t, m.agent.SetReadDeadline(time.Now().Add(hangTimeout)))
	var out strings.Builder
	for {
		line, err := m.output.ReadString('\n')
		if rest, ok := strings.CutPrefix(line, mark); ok {
			return out.String(), strings.TrimSpace(rest)
		}
		out.WriteString(line)
		if err != nil || strings.HasPrefix(line, "@@") {
			console, _ := os.ReadFile(m.console) // only for the report
			t.Fatalf("no %q from the guest: %v\n%s\nconsole:\n%s\n%s", mark, err, &out, console, m.emulator.Log())
		}
	}
}

// start sends the agent a bash script. It runs as root after testdata/prelude.sh, and ends at its first error.
func (m *machine) start(t *testing.T, script string) {
	t.Helper()
	_, err := fmt.Fprintln(m.agent, base64.StdEncoding.EncodeToString([]byte(script)))
	must(t, err)
}

// run returns the output of a script, and ends the test if it fails.
func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	m.start(t, script)
	out, status := m.readUntil(t, "@@done")
	if status != "0" {
		m.start(t, "diagnose")
		state, _ := m.readUntil(t, "@@done")
		t.Fatalf("exit status %s:\n%s\noutput:\n%s\nstate:\n%s", status, script, out, state)
	}
	return out
}

// step is like run, and logs the progress and the lines that the script marks with "note".
func (m *machine) step(t *testing.T, name, script string) {
	t.Helper()
	began := time.Now()
	out := m.run(t, "# "+name+"\n"+script)
	t.Logf("%s (%s)", name, time.Since(began).Round(time.Second))
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "note: ") {
			t.Log(strings.TrimSpace(line))
		}
	}
}

// reboot shuts systemd down in order, and waits for the agent of the next boot.
func (m *machine) reboot(t *testing.T) {
	t.Helper()
	m.run(t, "systemd-run --on-active=2 --timer-property=AccuracySec=1 systemctl reboot")
	m.readUntil(t, "@@ready")
}
