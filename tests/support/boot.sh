#!/bin/bash
# boot.sh FOLDER ROOT: starts systemd on a copy of the file system ROOT, whose changes go to FOLDER, with
# processes, network, mounts and control groups of its own. Returns when that system has stopped; it dies
# with whoever started this. tests/support/machine.py calls it in a mount namespace, as root.
set -e
folder=$1 root=$2
mount --make-rprivate /
mkdir -p "$folder"/{changes,work,root,groups}
mount -t cgroup2 cgroup2 "$folder/groups"
group=$folder/groups/${folder##*/}
mkdir "$group"
mount -t overlay overlay "$folder/root" \
  -o "lowerdir=$root,upperdir=$folder/changes,workdir=$folder/work"

start() {
  cd "$folder/root"
  mount -t proc proc proc
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs tmpfs sys/fs/cgroup
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  for each in run tmp dev; do mount -t tmpfs tmpfs "$each"; done
  chmod 1777 tmp
  mkdir dev/pts dev/shm
  for each in null zero full random urandom tty; do
    touch "dev/$each"
    mount --bind "/dev/$each" "dev/$each"
  done
  mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  for each in fd:/proc/self/fd stdin:fd/0 stdout:fd/1 stderr:fd/2; do
    ln -s "${each#*:}" "dev/${each%%:*}"
  done
  ip link set lo up
  pivot_root . mnt
  cd /
  umount -l /mnt
  exec env -i container=pharos-test PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    /lib/systemd/systemd --show-status=false
}
export -f start
export folder
(
  echo 0 >"$group/cgroup.procs"
  exec unshare --cgroup --net --mount --pid --uts --ipc --fork --kill-child bash -ec start
) || true
find "$group" -depth -type d -exec rmdir {} +
