package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// harness/real/disks/cloud.py describes the files in this directory.
const cloud = "/cloud"

const slotsPerMachine = 32

// logEvent appends a line to the cloud's log. All hosts share one kernel, so its uptime orders the lines.
func logEvent(kind, disk, machine string) error {
	uptime, err := os.ReadFile("/proc/uptime")
	if err != nil {
		return err
	}
	events, err := os.OpenFile(filepath.Join(cloud, "events"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer events.Close()
	_, err = fmt.Fprintln(events, strings.Fields(string(uptime))[0], kind, disk, machine)
	return err
}

// A machine is the cloud's view of the host with this name.
type machine string

const anyMachine machine = "*"

func (m machine) path(parts ...string) string {
	return filepath.Join(cloud, "machines", string(m), filepath.Join(parts...))
}

// linksTo returns the symbolic links that match the pattern and name the disk.
func linksTo(disk, pattern string) []string {
	var found []string
	links, _ := filepath.Glob(pattern)
	for _, link := range links {
		if target, _ := os.Readlink(link); target == disk {
			found = append(found, link)
		}
	}
	return found
}

func isAttachedAnywhere(disk string) bool {
	_, found := anyMachine.slotOf(disk)
	return found
}

func (m machine) slotOf(disk string) (slot string, found bool) {
	links := linksTo(disk, m.path("slots", "*"))
	if len(links) == 0 {
		return "", false
	}
	return filepath.Base(links[0]), true
}

func (m machine) diskAt(slot string) (string, error) {
	return os.Readlink(m.path("slots", slot))
}

// attach takes the lowest free slot. A returning disk never gets its previous slot, which is the worst case.
func (m machine) attach(disk string) (string, error) {
	previous, _ := os.ReadFile(m.path("previous", disk))
	for number := range slotsPerMachine {
		slot := strconv.Itoa(number)
		if slot == string(previous) {
			continue
		}
		// This fails if the slot is taken, even by another driver at the same moment.
		if os.Symlink(disk, m.path("slots", slot)) == nil {
			return slot, logEvent("attach", disk, string(m))
		}
	}
	return "", fmt.Errorf("%s has no free slot", m)
}

// detach succeeds even if the disk is mounted, as a forced detach does.
func (m machine) detach(disk string) error {
	slot, found := m.slotOf(disk)
	if !found {
		return nil
	}
	if err := os.WriteFile(m.path("previous", disk), []byte(slot), 0o644); err != nil {
		return err
	}
	if err := os.Remove(m.path("slots", slot)); err != nil {
		return err
	}
	if m.hasMounted(disk) {
		return logEvent("detach-while-mounted", disk, string(m))
	}
	return logEvent("detach", disk, string(m))
}

func (m machine) hasMounted(disk string) bool {
	return len(linksTo(disk, m.path("mounts", "*"))) > 0
}

// mountLink is the path of the link that names the disk at a mount point.
func (m machine) mountLink(mountPoint string) string {
	return m.path("mounts", fmt.Sprintf("%x", sha256.Sum256([]byte(mountPoint))))
}
