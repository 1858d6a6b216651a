#!/bin/bash
# Builds root.img, vmlinuz and initrd of a Debian 13 guest in the current directory. The initrd mounts the second disk at
# /mnt and runs its init.sh, so only a change to this file needs a new image.
set -euo pipefail
packages=systemd,systemd-sysv,udev,dbus,kmod,linux-image-cloud-amd64,busybox-static,iproute2,procps,curl,jq,openssl,age
packages+=,sudo,xfsprogs,e2fsprogs,ca-certificates,docker.io,docker-cli,docker-buildx,docker-compose,containerd,iptables
packages+=,prometheus,containernetworking-plugins
unshare --mount --propagation private mmdebstrap --mode=root --variant=apt --include="$packages" \
  --dpkgopt=force-unsafe-io \
  --essential-hook='chroot "$1" dpkg-divert --local --rename --add /usr/sbin/update-initramfs' \
  --essential-hook='ln -s /bin/true "$1/usr/sbin/update-initramfs"' trixie root

rm -f root/etc/dpkg/dpkg.cfg.d/99mmdebstrap root/etc/resolv.conf
echo guest >root/etc/hostname
echo 'nameserver 127.0.0.1' >root/etc/resolv.conf
echo '127.0.0.1 localhost guest' >root/etc/hosts
echo '/dev/vda / ext4 defaults 0 0' >root/etc/fstab
printf '%032x\n' 1 >root/etc/machine-id
mkdir -p root/etc/docker
echo '{"dns": ["127.0.0.1"]}' >root/etc/docker/daemon.json

# Every unit makes an emulated boot longer. A test starts the services that it needs.
rm -f root/etc/systemd/system/*.wants/{docker,containerd,prometheus,apt-daily,dpkg-db,e2scrub,fstrim,xfs_scrub}*
chroot root systemctl --root / --quiet mask serial-getty@ttyS0.service getty@tty1.service getty-static.service \
  ldconfig.service systemd-hwdb-update.service systemd-journal-catalog-update.service

kernel=$(ls root/usr/lib/modules)
cp "root/boot/vmlinuz-$kernel" vmlinuz
mkdir -p early/{bin,dev,new,modules}
cp root/usr/bin/busybox early/bin/
{
  echo '#!/bin/busybox sh'
  chroot root modprobe -S "$kernel" -a --show-depends virtio_pci virtio_blk virtio_console ext4 |
    awk '$1 == "insmod" && !seen[$2]++ {print $2}' |
    while read -r module; do
      xz -dcf "root$module" >"early/modules/$(basename "$module" .xz)"
      echo "/bin/busybox insmod /modules/$(basename "$module" .xz)"
    done
  echo '/bin/busybox mount -t devtmpfs dev /dev'
  echo '/bin/busybox mount -t ext4 /dev/vda /new'
  echo '/bin/busybox mount -t ext4 -o ro /dev/vdb /new/mnt'
  echo '/bin/busybox mount --move /dev /new/dev'
  echo 'exec /bin/busybox switch_root /new /bin/bash /mnt/init.sh'
} >early/init
chmod 755 early/init
(cd early && find . | bin/busybox cpio -o -H newc >../initrd)
mke2fs -q -t ext4 -d root root.img 12G
rm -rf --one-file-system root early
