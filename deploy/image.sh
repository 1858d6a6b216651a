#!/bin/sh
# Makes a container image from an unpacked release archive, without a registry or a compiler. It needs GNU tar.
#
#   sh deploy/image.sh [--kubeadm] TAG
#
# The images have the settings of the Containerfile's. They trust this machine's CA certificates, or those in the file
# $SSL_CERT_FILE. Set ENGINE=podman to use Podman.
set -eu
umask 022

fail() {
	echo "image.sh: $1" >&2
	exit 1
}

case $#:${1-} in
2:--kubeadm) kubeadm=true tag=$2 ;;
1:[!-]*) kubeadm=false tag=$1 ;;
*) fail "usage: sh deploy/image.sh [--kubeadm] TAG" ;;
esac
release=$(dirname "$0")/..
certificates=${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}
grep -qs 'BEGIN CERTIFICATE' "$certificates" || fail "no CA certificates in $certificates; set SSL_CERT_FILE"
# The engine labels the image with its own architecture.
"$release/etcdctl" version >/dev/null || fail "expected an unpacked release archive for this machine's architecture"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
install -D -m 755 -t "$root/usr/local/bin" "$release/sluice" "$release/etcdctl"
install -D -m 644 -t "$root/usr/local/share/doc/sluice" "$release/THIRD-PARTY-NOTICES"
install -D -m 644 "$certificates" "$root/etc/ssl/certs/ca-certificates.crt"
install -d -m 1777 "$root/tmp"
install -d "$root/run" "$root/var/lib"
printf '%s\n' root:x:0:0::/root:/sbin/nologin nonroot:x:65532:65532::/home/nonroot:/sbin/nologin >"$root/etc/passwd"
printf '%s\n' root:x:0: nonroot:x:65532: >"$root/etc/group"

# add OWNER PATH
add() { tar -rf "$work/image.tar" -C "$root" --numeric-owner --owner="$1" --group="$1" "$2"; }
add 0 .
if $kubeadm; then
	ln -s sluice "$root/usr/local/bin/etcd"
	add 0 ./usr/local/bin/etcd
	install -m 755 "$release/etcdutl" "$root/usr/local/bin"
	add 0 ./usr/local/bin/etcdutl
	set -- -c 'CMD ["/usr/local/bin/etcd"]'
else
	install -d -m 700 "$root/var/lib/sluice"
	add 65532 ./var/lib/sluice
	set -- -c 'ENV ETCD_DATA_DIR=/var/lib/sluice' -c 'VOLUME /var/lib/sluice' -c 'USER 65532:65532' \
		-c 'ENTRYPOINT ["/usr/local/bin/sluice"]'
fi
"${ENGINE:-docker}" import -c 'ENV PATH=/usr/local/bin' -c 'EXPOSE 2379' -c 'EXPOSE 2380' "$@" "$work/image.tar" "$tag"
