package faults

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// diskFaults cut the power of disks, fill them, make them fail, or corrupt their files.
var diskFaults = []fault{
	onVolumes("power cut of one", between(200*time.Millisecond, 800*time.Millisecond),
		func(s *testbed, random *rand.Rand) activeFault { return s.powerCut(random.IntN(len(s.nodes))) }),
	onVolumes("power cut of all", between(0, 300*time.Millisecond), func(s *testbed, random *rand.Rand) activeFault {
		return s.powerCut(random.Perm(len(s.nodes))...)
	}),
	onVolumes("disk detached", between(time.Second, 2*time.Second), breakDisks(1, (*volume.Volume).Cut, true)),
	onVolumes("disk read-only", between(time.Second, 2*time.Second), breakDisks(1, (*volume.Volume).Forbid, false)),
	onVolumes("two disks read-only", between(time.Second, 2*time.Second),
		breakDisks(2, (*volume.Volume).Forbid, false)),
	onVolumes("disk full", between(time.Second, 2*time.Second), fillDisks(1, 0)),
	onVolumes("two disks full", between(time.Second, 2*time.Second), fillDisks(2, 0)),
	onVolumes("disk nearly full", between(time.Second, 2*time.Second), fillDisks(1, 600<<10)),
	onVolumes("no inodes", between(time.Second, 2*time.Second), fillDisks(1, -1)),
	tamperCalls("EIO on sync", 1, "fdatasync,fsync,syncfs", "error=EIO:when=%d+"),
	tamperCalls("EIO on write", 1, "pwrite64,ftruncate,fallocate", "error=EIO:when=%d+"),
	tamperCalls("EIO on rename", 1, "renameat,renameat2,unlinkat,mkdirat", "error=EIO:when=%d+"),
	tamperCalls("slow sync", 1, "fdatasync,fsync,syncfs", "delay_enter=150000"),
	tamperCalls("slow sync of two", 2, "fdatasync,fsync,syncfs", "delay_enter=150000"),
	slowSyncAndCutLink(),
	damageFiles("corrupt values", "keys/*/*"),
	damageFiles("corrupt journal", "journal/*"),
	damageFiles("corrupt index", "index-?"),
	damageFiles("corrupt state", "state/*", "begin"),
	damageFiles("corrupt identity", "node", "format"),
	{
		name: "power cut of all after large writes", prepare: mountVolumes,
		args: []string{"--checkpoint-size", "4MiB"},
		hold: between(0, 300*time.Millisecond), inject: fillSegmentsAndCutPower,
	},
}

func privateMounts() { volume.PrivateMounts() }

// volumeBytes is the size of a node's disk.
const volumeBytes = 96 << 20

// onVolumes returns a fault for which each node has its own file system.
func onVolumes(name string, hold [2]time.Duration, inject func(s *testbed, random *rand.Rand) activeFault) fault {
	return fault{name: name, hold: hold, inject: inject, prepare: mountVolumes}
}

// slowSyncAndCutLink slows the disks of two nodes, and cuts the link from one of them to the third
// node. A write is visible on the third node first, while the node behind the cut can only read
// from the majority that lags. Without the cut, that depends on which replica it happens to prefer.
func slowSyncAndCutLink() fault {
	slow := tamperCalls("slow sync of two and a cut link", 2, "fdatasync,fsync,syncfs", "delay_enter=150000")
	f := slow
	// 'snakes check' uses r=quorum only part of the time, so the fault lasts for many of its turns.
	f.hold = between(5*time.Second, 7*time.Second)
	f.load = 100
	f.network = cluster.Relayed
	f.needs = func() error { return errors.Join(slow.needs(), needsNetworks()) }
	f.inject = func(s *testbed, random *rand.Rand) activeFault {
		i := slow.inject(s, random)
		s.Cut(i.victims[:1], s.allBut(i.victims...))
		healDisks := i.heal
		i.heal = func() {
			s.Heal()
			healDisks()
		}
		return i
	}
	return f
}

// mountVolumes gives each node a file system for its data, unless it has one.
func mountVolumes(s *testbed, mount string) {
	options := strings.TrimSuffix("errors=remount-ro,"+mount, ",")
	for _, n := range s.Nodes()[len(s.volumes):] {
		v := volume.New(s.t, volume.Kind{Type: "ext4", Mount: options}, volumeBytes)
		s.volumes = append(s.volumes, v)
		s.t.Cleanup(func() {
			if n.Running() {
				n.Kill()
			}
		})
		n.Data = filepath.Join(v.Dir, "data")
	}
}

// powerCut cuts the power of the given nodes in quick succession. It freezes them first, because a
// sync that is in progress during the cut may report success (see volume.Volume.Cut), and a node
// without power could not act on that.
func (s *testbed) powerCut(victims ...int) activeFault {
	for _, v := range victims {
		s.Node(v).Freeze()
	}
	for _, v := range victims {
		cluster.Must(s.t, s.volumes[v].Cut())
		s.Node(v).KillIfRunning()
	}
	return activeFault{
		victims: victims, what: fmt.Sprintf("power cut of %v", victims),
		heal: func() { s.restorePower(victims...) },
	}
}

// fillSegmentsAndCutPower cuts the power of all nodes while their journals quickly start new
// segments.
//
// Creating or extending a file makes ext4 sync all names, which hides a missing sync of a
// directory. The fault therefore writes more than a checkpoint, so that segments reuse old files,
// and needs a checkpoint size at which a segment holds several of its 64 KiB values.
func fillSegmentsAndCutPower(s *testbed, random *rand.Rand) activeFault {
	for i := range 80 + random.IntN(40) {
		s.load.Send(history.Operation{Kind: history.Put, Key: s.load.Prefix + "bulk", Node: i % len(s.nodes)})
	}
	return s.powerCut(random.Perm(len(s.nodes))...)
}

func (s *testbed) restorePower(nodes ...int) {
	for _, v := range nodes {
		cluster.Must(s.t, s.volumes[v].Restore())
	}
	s.startAgain(nodes)
}

// twoDropSyncs is a power cut in which two of the three disks lose data that they had reported as
// synced. The third node stays down.
var twoDropSyncs = onVolumes("power cut of all, two disks drop syncs", between(0, 0), dropSyncsAndCutPower)

func dropSyncsAndCutPower(s *testbed, random *rand.Rand) activeFault {
	order := random.Perm(len(s.nodes))
	for _, v := range order[:2] {
		cluster.Must(s.t, s.volumes[v].DropSyncs())
	}
	time.Sleep(2 * time.Second) // clients write meanwhile
	active := s.powerCut(order...)
	active.heal = func() { s.restorePower(order[:2]...) }
	return active
}

// breakDisks makes disks fail permanently. Their nodes keep running until the fault is healed.
// lying is true if a sync in progress may report success without effect.
func breakDisks(disks int, how func(*volume.Volume) error, lying bool) func(*testbed, *rand.Rand) activeFault {
	return func(s *testbed, random *rand.Rand) activeFault {
		broken := random.Perm(len(s.nodes))[:disks]
		for _, v := range broken {
			cluster.Must(s.t, how(s.volumes[v]))
		}
		heal := func() {
			for _, v := range broken {
				s.Node(v).KillIfRunning()
				cluster.Must(s.t, s.volumes[v].Restore())
				s.Node(v).Start()
			}
		}
		return activeFault{
			victims: affectedNodes(s, broken), falseSync: lying,
			what: fmt.Sprintf("the disks of %v broken", broken), heal: heal,
		}
	}
}

// fillDisks fills disks until the given number of bytes is free. If that is negative, it uses up
// their inodes instead.
func fillDisks(disks int, free int64) func(*testbed, *rand.Rand) activeFault {
	return func(s *testbed, random *rand.Rand) activeFault {
		full := random.Perm(len(s.nodes))[:disks]
		for _, v := range full {
			cluster.Must(s.t, s.volumes[v].Fill(free))
		}
		heal := func() {
			for _, v := range full {
				cluster.Must(s.t, s.volumes[v].Empty())
			}
		}
		return activeFault{victims: affectedNodes(s, full), what: fmt.Sprintf("the disks of %v full", full), heal: heal}
	}
}

// affectedNodes returns the nodes that may reject requests while the sick nodes cannot write.
// Without a healthy majority, that is all nodes.
func affectedNodes(s *testbed, sick []int) []int {
	if 2*len(sick) >= len(s.nodes) {
		return s.allBut()
	}
	return sick
}

// tamperCalls returns a fault that makes system calls fail or stall on some nodes. verb is an
// action of strace's inject option, in which %d becomes a random number of calls. Healing restarts
// the nodes.
func tamperCalls(name string, nodes int, calls, verb string) fault {
	return fault{
		name: name, hold: between(time.Second, 2*time.Second),
		needs: func() error {
			_, err := exec.LookPath("strace")
			return err
		},
		inject: func(s *testbed, random *rand.Rand) activeFault {
			victims := random.Perm(len(s.nodes))[:nodes]
			how := verb
			if strings.Contains(verb, "%d") {
				how = fmt.Sprintf(verb, 1+random.IntN(5))
			}
			var stops []func() error
			for _, v := range victims {
				stop, err := attachStrace(s.Node(v).PID(), calls, how)
				cluster.Must(s.t, err)
				stops = append(stops, stop)
			}
			return activeFault{victims: victims, what: fmt.Sprintf("%s of %v: %s", calls, victims, how), heal: func() {
				for i, v := range victims {
					if i > 0 {
						awaitConnected(s, s.allBut(victims[i:]...)) // keep a majority available
					}
					s.Node(v).KillIfRunning()
					cluster.Must(s.t, stops[i]())
					s.Node(v).Start()
				}
			}}
		},
	}
}

// awaitConnected waits until the given nodes see each other alive and synced. It ignores the other
// nodes, which may rightly be suspected while a fault slows them down.
func awaitConnected(s *testbed, nodes []int) {
	s.Await(settleLimit, fmt.Sprintf("the nodes %v to see each other", nodes), func() error {
		for _, observer := range nodes {
			members, err := s.Node(observer).Members()
			if err != nil {
				return err
			}
			for _, i := range nodes {
				if m, _ := members.Find(s.Node(i)); m.State != "alive" || !m.Synced {
					return fmt.Errorf("%s sees %s", s.Node(observer), members)
				}
			}
		}
		return nil
	})
}

// attachStrace attaches strace to a process and returns when it is attached.
func attachStrace(pid int, calls, how string) (stop func() error, err error) {
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-p", fmt.Sprint(pid),
		"-e", "trace="+calls, "-e", "inject="+calls+":"+how)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(output)
	if !lines.Scan() || !strings.Contains(lines.Text(), "attached") {
		return nil, errors.Join(fmt.Errorf("strace printed %q", lines.Text()), cmd.Process.Kill(), cmd.Wait())
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, output) // otherwise strace would block; Wait reports its errors
	}()
	return func() error { // the traced process must have exited
		<-drained
		if err := cmd.Wait(); err != nil && cmd.ProcessState.ExitCode() != 0 && cmd.ProcessState.Exited() {
			return fmt.Errorf("strace: %w", err)
		}
		return nil
	}, nil
}

// damageFiles returns a fault that kills a node, and flips bits in some of its files or truncates
// them. If the node then refuses to start, it is replaced by an empty one.
func damageFiles(name string, patterns ...string) fault {
	return fault{
		name: name, hold: between(200*time.Millisecond, 800*time.Millisecond),
		inject: func(s *testbed, random *rand.Rand) activeFault {
			v := random.IntN(len(s.nodes))
			n := s.Node(v)
			n.Kill()
			done, err := damageSome(n.Data, patterns, random)
			cluster.Must(s.t, err)
			return activeFault{
				victims: []int{v}, diskLost: true, what: fmt.Sprintf("n%d: %s", v, done),
				heal: func() { s.startOrReplace(v) },
			}
		},
	}
}

// damageSome corrupts up to three of the files in dir that match the patterns, and describes which.
func damageSome(dir string, patterns []string, random *rand.Rand) (string, error) {
	var files []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(filepath.Join(dir, pattern))
		if err != nil {
			return "", err
		}
		files = append(files, matches...)
	}
	random.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	var what []string
	for _, path := range files[:min(len(files), 1+random.IntN(3))] {
		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) || len(data) == 0 {
			continue
		}
		if random.IntN(3) == 0 {
			data = data[:random.IntN(len(data))]
		} else {
			for range 1 + random.IntN(8) {
				data[random.IntN(len(data))] ^= 1 << random.IntN(8)
			}
		}
		if err := errors.Join(err, os.WriteFile(path, data, 0o600)); err != nil {
			return "", err
		}
		what = append(what, strings.TrimPrefix(path, dir+"/"))
	}
	return "corrupted " + strings.Join(what, ", "), nil
}

// startOrReplace starts a node. If the node refuses to start, it must log a reason, and is
// restarted with an empty data directory.
func (s *testbed) startOrReplace(v int) {
	n := s.Node(v)
	logged := len(n.Log())
	n.Launch()
	for deadline := time.Now().Add(settleLimit); n.Running(); time.Sleep(5 * time.Millisecond) {
		if n.Do(http.MethodGet, "/-/healthy", "").Err == nil {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s neither responds nor exits", n)
		}
	}
	code := n.AwaitExit(time.Second)
	output := strings.TrimSpace(n.Log()[logged:])
	if code != 1 || output == "" || strings.Contains(output, "goroutine ") {
		s.t.Errorf("%s rejected its corrupt data with exit code %d and %q, want 1 and a reason", n, code, output)
	}
	lines := slices.Collect(strings.Lines(output))
	s.t.Logf("%s refuses to start: %s", n, strings.TrimSpace(lines[len(lines)-1]))
	n.Wipe()
	n.Start("--join", s.Node((v+1)%len(s.nodes)).Addr())
}
