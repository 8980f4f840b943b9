#!/usr/bin/env bash
# Installs Debian for qemu, as the files disk, vmlinuz and initrd.img in a directory: debian.sh DIR
#
# The release and the mirror are those from which apt installs on this machine. Root logs in over SSH
# without a password, so the system must run only on a private network.
set -euo pipefail
out=$1
root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
chmod 755 "$root"

# shellcheck disable=SC2016 # apt expands these fields
read -r release mirror < <(apt-get indextargets --format '$(CODENAME) $(REPO_URI)' 'Label: Debian' | sort) ||
	{ echo 'apt knows no Debian mirror; run: apt-get update' >&2 && exit 1; }
# The namespace keeps the mounts of debootstrap away from this machine.
unshare --mount debootstrap --variant=minbase \
	--include=linux-image-cloud-amd64,systemd-sysv,udev,dbus,init-system-helpers,openssh-server,procps "$release" "$root" "$mirror"

# The address comes from the kernel's command line.
systemctl --root "$root" enable systemd-networkd systemd-network-generator
systemctl --root "$root" mask apt-daily.timer apt-daily-upgrade.timer getty.target
echo debian >"$root/etc/hostname"
: >"$root/etc/resolv.conf"
: >"$root/etc/machine-id"
sed -i 's/^root:[^:]*:/root::/' "$root/etc/shadow"
printf '%s\n' 'PermitRootLogin yes' 'PermitEmptyPasswords yes' 'UsePAM no' >"$root/etc/ssh/sshd_config.d/test.conf"
rm -f "$root"/var/cache/apt/archives/*.deb

mkdir -p "$out"
cp "$root/vmlinuz" "$root/initrd.img" "$out/"
mke2fs -q -F -t ext4 -d "$root" "$out/disk.new" 16G
mv "$out/disk.new" "$out/disk"
