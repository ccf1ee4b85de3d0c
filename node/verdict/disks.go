package verdict

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/node/client"
)

// Disks has the disks that accept no values, as the sorted names of their nodes.
type Disks struct {
	Full    []string // have no space left
	Failed  []string // accept nothing until the node is restarted
	Hanging []string // do not respond
}

// Count returns how many disks there are.
func (d Disks) Count() int { return len(d.Full) + len(d.Failed) + len(d.Hanging) }

// What describes the disks, such as "the disk of a is full, and those of b and c failed". d must
// not be empty.
func (d Disks) What() string {
	var parts []string
	add := func(names []string, one, many string) {
		if len(names) == 0 {
			return
		}
		disks := plural(len(names), "the disk", "the disks")
		if len(parts) > 0 {
			disks = plural(len(names), "that", "those")
		}
		parts = append(parts, fmt.Sprintf("%s of %s %s", disks, joinNames(names), plural(len(names), one, many)))
	}
	add(d.Full, "is full", "are full")
	add(d.Failed, "failed", "failed")
	add(d.Hanging, "is not responding", "are not responding")
	if last := len(parts) - 1; last > 0 {
		parts[last] = "and " + parts[last]
	}
	return strings.Join(parts, ", ")
}

// Do says in sentences what to do about the disks. d must not be empty.
func (d Disks) Do() string {
	var parts []string
	if len(d.Full) > 0 {
		parts = append(parts, "Free disk space on "+joinNames(d.Full)+", or delete keys. Writes then resume automatically.")
	}
	if len(d.Failed) > 0 {
		parts = append(parts, adviseKernelLog(d.Failed)+". Then restart the "+plural(len(d.Failed), "node", "nodes")+".")
	}
	if len(d.Hanging) > 0 {
		parts = append(parts, adviseKernelLog(d.Hanging)+
			", and check whether the file system is frozen or its storage is unreachable. Writes resume automatically when the disk responds.")
	}
	return strings.Join(parts, " ")
}

func adviseKernelLog(names []string) string {
	return "Check the kernel " + plural(len(names), "log", "logs") + " on " + joinNames(names) + " for disk errors"
}

// Add adds the disk of a node if state is one of the words for [client.Member].Disk.
func (d *Disks) Add(name, state string) {
	switch state {
	case "full":
		d.Full = append(d.Full, name)
	case "failed":
		d.Failed = append(d.Failed, name)
	case "hangs":
		d.Hanging = append(d.Hanging, name)
	}
}

// diskOf returns the disk of n if it accepts no values.
func (c *cluster) diskOf(n *node) (d Disks) {
	d.Add(c.label(n), n.diskState())
	return d
}

// diskState returns the state of the disk of n for [Disks.Add]. What n reports itself takes
// precedence.
func (n *node) diskState() string {
	switch {
	case n.view == nil:
		return n.status().Disk
	case n.view.Disk.Latched:
		return "failed"
	case n.view.Disk.Hangs:
		return "hangs"
	case n.view.Disk.Full:
		return "full"
	}
	return ""
}

// badDisks returns the disks of live members that accept no values.
func (c *cluster) badDisks() (d Disks) {
	for _, n := range c.members() {
		if state := n.status().State; !isDown(state) && state != "suspect" {
			d.Add(c.label(n), n.diskState())
		}
	}
	return d
}

// lacksDisks reports whether too few members can store writes although enough are alive.
func (c *cluster) lacksDisks() bool {
	v := c.bestView()
	return !c.isWritable() && v.Alive >= v.Quorum && c.badDisks().Count() > 0 && c.countWritable() < v.Quorum
}

// noDisksProblem returns the problem that too few members can store writes. It includes the disks of
// all.
func (c *cluster) noDisksProblem() Problem {
	disks := c.badDisks()
	v := c.bestView()
	p := Problem{Code: CodeTooFewDisks, Word: NoWrites, What: fmt.Sprintf("%s: %s.", c.failure(), disks.What()), Do: disks.Do()}
	if v.Known > 1 {
		p.What = fmt.Sprintf("%s: %d of %d members must store each write, but %d can: %s.", c.failure(), v.Quorum, v.Known, c.countWritable(), disks.What())
	}
	for _, n := range c.members() {
		if n.diskState() == "" {
			continue
		}
		if p.Command = examineDisk(n); n.diskState() == "full" { // the operator can fix this one immediately
			break
		}
	}
	return p
}

// examineDisk returns the command line that shows why a disk accepts no values, on its machine.
func examineDisk(n *node) string {
	var d client.Disk
	if n.view != nil {
		d = n.view.Disk
	}
	if n.diskState() == "full" {
		of, _ := d.Scarce()
		return showSpace(d, of)
	}
	return "dmesg | tail -n 30"
}

// showSpace returns the command line that shows what is left of a resource of the disk, see
// [client.Disk.Scarce].
func showSpace(d client.Disk, of string) string {
	command := "df -h"
	if of == "inodes" {
		command = "df -i"
	}
	if d.Directory != "" {
		command += " " + Quote(d.Directory)
	}
	return command
}
