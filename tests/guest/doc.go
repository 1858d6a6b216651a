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
// cluster share one guest, and the power cuts hit a cluster of one member, as does the package upgrade. No test uses a
// kubelet. These names select a test with -run:
//
//   - ProductionPage: the package, the three-member example, a rolling change of settings, and a reboot without a
//     quorum.
//   - KeepsData: an upgrade from the previous release, a purge and a new installation.
//   - UnitSurvives: signals, MemoryHigh, and a burst under MemoryMax and CPUQuota.
//   - Compose: the image from image.sh, a rolling upgrade, a burst under a memory limit, and a restart of the engine.
//   - PowerCut: ten power cuts each on ext4 and xfs under load, and a control without syncs that must lose writes.
//   - Arm64: three members under qemu-user, outside the guest, that lose their leader.
package guest
