#!/usr/bin/env bash
# Runs the tests of hashring's AVX-512 code on an emulated Skylake-X, for machines
# whose CPU lacks it. It boots Linux in Bochs, without a network device. On Debian:
#
#	apt-get install bochs bochs-term bochsbios vgabios busybox-static cpio genisoimage isolinux syslinux-common
#	scripts/avx512.sh VMLINUZ
#
# VMLINUZ is an amd64 kernel, such as the one in Debian's cloud kernel package,
# which "apt-get download" and "dpkg-deb -x" unpack without installing it.
set -euo pipefail
kernel=$(realpath "${1:?usage: scripts/avx512.sh VMLINUZ}")
cd "$(dirname "$0")/.."
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
mkdir "$tmp/root" "$tmp/iso"
CGO_ENABLED=0 GOOS=linux GOARCH=amd64 go test -c -ldflags=-s -o "$tmp/root/test" ./hashring
cp -r hashring/testdata /bin/busybox "$tmp/root"
cd "$tmp"

cat >root/init <<'END'
#!/busybox sh
/test -test.short -test.v -test.run 'LeastDraw|PlacementGolden|Rendezvous'
echo "exit status $?"
/busybox sleep 1
/busybox reboot -f
END
chmod +x root/init
(cd root && find . | cpio --quiet -o -H newc) >iso/initrd
cp "$kernel" iso/linux
cp /usr/lib/ISOLINUX/isolinux.bin /usr/lib/syslinux/modules/bios/ldlinux.c32 iso
# Linux disables AVX if it uses compacted XSAVE, whose size Bochs 2.7 misreports.
# reboot=t causes a triple fault, which ends Bochs.
echo 'default linux initrd=initrd console=ttyS0,115200 quiet clearcpuid=xsaves,xsavec cryptomgr.notests mitigations=off panic=-1 reboot=t' >iso/isolinux.cfg
genisoimage -quiet -o boot.iso -b isolinux.bin -no-emul-boot -boot-load-size 4 -boot-info-table iso

cat >bochsrc <<'END'
cpu: model=corei7_skylake_x, ips=200000000, reset_on_triple_fault=0
megs: 512
ata0-master: type=cdrom, path=boot.iso, status=inserted
boot: cdrom
com1: enabled=1, mode=file, dev=serial
display_library: term
speaker: enabled=0
sound: driver=dummy
panic: action=fatal
END
printf 'continue\nquit\n' >commands
TERM=vt100 timeout -s KILL 600 bochs -q -f bochsrc -rc commands </dev/null >log 2>&1 || true
cat serial || tail log
# A run that fell back to pure Go must not count as a pass.
grep -q 'AVX-512: true' serial && grep -q '^exit status 0' serial
