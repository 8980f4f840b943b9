package packages

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
)

// machine is a Debian system under qemu, with its own kernel and systemd.
type machine struct {
	number  int // the last part of its address
	address string
	node    string // its nodename in node-NUMBER.conf
	shell   *ssh.Client
}

// bootMachines starts a freshly installed machine for each number. They run until the test ends.
func bootMachines(t *testing.T, numbers ...int) []*machine {
	t.Helper()
	var machines []*machine
	for _, number := range numbers {
		address := fmt.Sprintf("192.168.100.%d", number)
		m := &machine{number: number, address: address, node: "VerneMQ@" + address}
		m.powerOn(t)
		machines = append(machines, m)
	}
	for _, m := range machines {
		m.logIn(t)
	}
	return machines
}

// kernelOptions suit an emulated processor. With norandmaps, qemu can reuse its translation of a program that runs again.
const kernelOptions = "root=/dev/vda rw console=ttyS0 quiet net.ifnames=0 " +
	"norandmaps no_timer_check tsc=reliable mitigations=off cryptomgr.notests fsck.mode=skip systemd.default_timeout_start_sec=10min"

func (m *machine) powerOn(t *testing.T) {
	t.Helper()
	port, debian := fmt.Sprintf("port%d", m.number), os.Getenv(debianVariable)
	run(t, nil, "ip", "tuntap", "add", "name", port, "mode", "tap")
	run(t, nil, "ip", "link", "set", port, "master", "switch", "up")
	qemu := exec.Command("qemu-system-x86_64", "-nodefaults", "-display", "none", "-serial", "stdio",
		"-accel", "tcg", "-m", "1G",
		"-kernel", filepath.Join(debian, "vmlinuz"), "-initrd", filepath.Join(debian, "initrd.img"),
		"-append", kernelOptions+" ip="+m.address+":::255.255.255.0::eth0:off",
		"-drive", "if=virtio,format=raw,snapshot=on,file="+filepath.Join(debian, "disk"),
		"-drive", "if=virtio,format=raw,readonly=on,file="+os.Getenv(filesVariable),
		"-device", "virtio-rng-pci",
		"-nic", fmt.Sprintf("tap,model=virtio-net-pci,ifname=%s,script=no,downscript=no,mac=52:54:00:00:00:%02x", port, m.number))
	qemu.Stdout, qemu.Stderr = t.Output(), t.Output() // a quiet kernel prints only errors
	if err := qemu.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		qemu.Process.Kill()
		qemu.Wait()
		run(t, nil, "ip", "link", "delete", port)
	})
}

// dial logs in as root. The connection ends after the given time, because a machine that is reset does not close it.
func (m *machine) dial(lifetime time.Duration) (*ssh.Client, error) {
	conn, err := net.DialTimeout("tcp", m.address+":22", 5*time.Second)
	if err != nil {
		return nil, err
	}
	conn.SetDeadline(time.Now().Add(lifetime))
	shell, channels, requests, err := ssh.NewClientConn(conn, m.address, &ssh.ClientConfig{User: "root", HostKeyCallback: ssh.InsecureIgnoreHostKey()})
	if err != nil {
		return nil, err
	}
	return ssh.NewClient(shell, channels, requests), nil
}

// logIn waits until the machine has booted.
func (m *machine) logIn(t *testing.T) {
	t.Helper()
	await(t, func() (err error) {
		m.shell, err = m.dial(6 * patience)
		return err
	})
	m.run(t, "systemctl is-system-running --wait; mountpoint -q /root || mount -o ro /dev/vdb /root")
}

// reboot runs a command that makes the machine boot again, and waits for that.
func (m *machine) reboot(t *testing.T, command string) {
	t.Helper()
	const readBootID = "cat /proc/sys/kernel/random/boot_id"
	before, former := m.run(t, readBootID), m.shell
	t.Logf("%s# %s", m.address, command)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = execute(former, command, io.Discard) // the answer may never come
	}()
	await(t, func() error {
		shell, err := m.dial(30 * time.Second)
		if err != nil {
			return err
		}
		defer shell.Close()
		now, err := execute(shell, readBootID, io.Discard)
		if err == nil && now == before {
			return errors.New("the machine has not rebooted")
		}
		return err
	})
	former.Close()
	<-ended
	m.logIn(t)
}

// execute runs a script that ends at its first failing command, and returns its standard output.
func execute(shell *ssh.Client, script string, stderr io.Writer) (string, error) {
	session, err := shell.NewSession()
	if err != nil {
		return "", err
	}
	defer session.Close()
	session.Stderr = stderr
	out, err := session.Output("set -e\n" + script)
	return strings.TrimSpace(string(out)), err
}

// try runs a script as root, and logs it with its output.
func (m *machine) try(t *testing.T, script string) (string, error) {
	t.Helper()
	hung := time.AfterFunc(patience, func() { m.shell.Close() })
	defer hung.Stop()
	var stderr strings.Builder
	out, err := execute(m.shell, script, &stderr)
	t.Logf("%s# %s\n%s%s", m.address, strings.TrimSpace(script), &stderr, out)
	return out, err
}

// run runs a script that must succeed.
func (m *machine) run(t *testing.T, script string) string {
	t.Helper()
	out, err := m.try(t, script)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// expect runs a script that must succeed and print want.
func (m *machine) expect(t *testing.T, script, want string) {
	t.Helper()
	if got := m.run(t, script); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}

// readProperty returns a property of the service.
func (m *machine) readProperty(t *testing.T, name string) string {
	t.Helper()
	return m.run(t, "systemctl show mqadmin --value --property "+name)
}

// purge removes the packages and everything that a test has left.
func (m *machine) purge(t *testing.T) {
	t.Helper()
	m.run(t, `
		dpkg --purge mqadmin-vernemq mqadmin
		rm -rf /etc/vernemq /var/log/vernemq /run/mqadmin /etc/systemd/system.control
		systemctl reset-failed
		if getent passwd mqadmin; then userdel mqadmin; fi`)
}
