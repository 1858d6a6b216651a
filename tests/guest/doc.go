// Package guest runs the release's files in an emulated Debian machine that has systemd and Docker, and no access to
// the network. It also cuts that machine's power, and runs the arm64 program under qemu-user.
//
//	go test -tags long ./tests/guest -guest -v -timeout 1h
//
// The tests need root on Debian for amd64, the git history, and the rclone that .ci/run installs. They install QEMU and
// mmdebstrap with apt, and keep the guest's image and the previous release in the user's cache directory, under
// sluice-guest. -release names the output of an earlier "go run ./deploy/release" to use instead of a new build.
//
// Emulation is slow, so the tests raise the election and client timeouts, and assert no timing. All members of a
// cluster share one guest, and the power cuts hit a cluster of one member, as does the package upgrade. These names
// select a test with -run:
//
//   - ProductionPage: the package, the three-member example, a rolling change of settings, and a reboot without a
//     quorum.
//   - KeepsData: an upgrade from the previous release, a purge and a new installation.
//   - UnitSurvives: signals, MemoryHigh, and a burst under MemoryMax and CPUQuota.
//   - Compose: the image from image.sh, a rolling upgrade, a burst under a memory limit, and a restart of the engine.
//   - PowerCut: ten power cuts each on ext4 and xfs under load, and a control without syncs that must lose writes.
//   - Arm64: three members under qemu-user, outside the guest, that lose their leader.
//
// # Under a kubelet
//
// Further tests run the manual's commands under kubelet 1.34 and containerd. They also need micromamba.
//
//	go test -tags long ./tests/guest -kubelet -v -timeout 2h
//
// Each has one node. The images come from image.sh, with a stand-in for Docker and without a registry.
//
//   - StaticPod: kubeadm's pod with one member and no API server. It migrates from etcd 3.6, changes a setting,
//     restores a periodic backup, and rolls back.
//   - Installs: the chart, with a put through its Service, growth, helm test, a changed setting, shrinking, and a
//     restored backup.
//   - Recovers: the chart with TLS and authentication, through a start from a snapshot, a replaced member, the doctor
//     and a lost quorum.
//   - Takeover: the released kubernetes.yaml, its takeover by the chart, an upgrade and a rollback.
//
// For the chart, the control plane, Helm and kubectl run on the host.
package guest
