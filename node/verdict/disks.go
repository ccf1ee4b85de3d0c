package verdict

import (
	"fmt"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// Disks lists the nodes whose disks cannot store values. Each list holds sorted node names.
type Disks struct {
	Full    []string // have no space left
	Failed  []string // read-only until the node restarts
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
		disks := text.Plural(len(names), "the disk", "the disks")
		if len(parts) > 0 {
			disks = text.Plural(len(names), "that", "those")
		}
		parts = append(parts, fmt.Sprintf("%s of %s %s", disks, joinNames(names), text.Plural(len(names), one, many)))
	}
	add(d.Full, "is full", "are full")
	add(d.Failed, "failed", "failed")
	add(d.Hanging, "is not responding", "are not responding")
	if last := len(parts) - 1; last > 0 {
		parts[last] = "and " + parts[last]
	}
	return strings.Join(parts, ", ")
}

// Do returns the advice for the disks, in complete sentences. d must not be empty.
func (d Disks) Do() string {
	var parts []string
	if len(d.Full) > 0 {
		parts = append(parts,
			"Free disk space on "+joinNames(d.Full)+", or delete keys. Writes then resume automatically.")
	}
	if len(d.Failed) > 0 {
		parts = append(parts,
			adviseKernelLog(d.Failed)+". Then restart the "+text.Plural(len(d.Failed), "node", "nodes")+".")
	}
	if len(d.Hanging) > 0 {
		parts = append(parts, adviseKernelLog(d.Hanging)+
			", and check whether the file system is frozen or its storage is unreachable. "+
			"Writes resume automatically when the disk responds.")
	}
	return strings.Join(parts, " ")
}

func adviseKernelLog(names []string) string {
	return "Check the kernel " + text.Plural(len(names), "log", "logs") + " on " + joinNames(names) + " for disk errors"
}

// Add adds the named node if state is "full", "failed" or "hangs", as in [client.Member].Disk.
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

// diskOf returns a Disks that lists n if its disk cannot store values.
func (c *cluster) diskOf(n *node) (d Disks) {
	d.Add(c.label(n), n.diskState())
	return d
}

// diskState returns the state of n's disk for [Disks.Add]. The node's own report takes precedence.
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

// badDisks lists the live members whose disks cannot store values.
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
	return !c.isWritable() && v.Alive >= v.Quorum && c.badDisks().Count() > 0 &&
		c.countWritable()+len(c.leavers()) < v.Quorum
}

// lacksWorkingDisks is like lacksDisks, but counts full disks as working. They still store heads and the roster.
func (c *cluster) lacksWorkingDisks() bool {
	return c.lacksDisks() && c.countWritable()+len(c.badDisks().Full) < c.bestView().Quorum
}

// noDisksProblem reports that too few members can store writes. It covers all bad disks.
func (c *cluster) noDisksProblem() Problem {
	disks := c.badDisks()
	v := c.bestView()
	p := Problem{
		Code: CodeTooFewDisks,
		Word: NoWrites,
		What: fmt.Sprintf("%s: %s.", c.failure(), disks.What()),
		Do:   disks.Do(),
	}
	if v.Known > 1 {
		p.What = fmt.Sprintf("%s: %d of %d members must store each write, but %d can: %s.",
			c.failure(), v.Quorum, v.Known, c.countWritable(), disks.What())
	}
	for _, n := range c.members() {
		if n.diskState() == "" {
			continue
		}
		p.Command = examineDisk(n)
		if n.diskState() == "full" { // prefer the problem that is quickest to fix
			break
		}
	}
	return p
}

// examineDisk returns a command that diagnoses n's disk when it is run on n's machine.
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

// showSpace returns a command that shows the usage of a disk resource; see [client.Disk.Scarce].
func showSpace(d client.Disk, of string) string {
	command := "df -h"
	if of == "inodes" {
		command = "df -i"
	}
	if d.Directory != "" {
		command += " " + text.Quote(d.Directory)
	}
	return command
}
