// Package guest runs the release's files in an emulated Debian machine that has systemd and Docker, and no network
// interface. It also cuts that machine's power, and runs the arm64 program under qemu-user.
//
//	go test ./tests/guest -guest -v -timeout 1h
//
// The tests need root on Debian for amd64, the git history, and the rclone that .ci/run installs. They install QEMU and
// mmdebstrap with apt, and keep the guest's image and the previous release in the user's cache directory, under
// sluice-guest. -release names the output of an earlier "go run ./deploy/release" to use instead of a new build.
//
// Emulation is slow, so the tests raise the election and client timeouts, and assert no timing. All members of a
// cluster share one guest, and the power cuts hit a cluster of one member.
package guest
