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

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/volume"
)

// diskFaults are about disks that lose power, fill up, fail or rot.
var diskFaults = []fault{
	onVolumes("power cut of one", between(200*time.Millisecond, 800*time.Millisecond), func(s *subject, random *rand.Rand) injury {
		return s.powerCut(random.IntN(len(s.nodes)))
	}),
	onVolumes("power cut of all", between(0, 300*time.Millisecond), func(s *subject, random *rand.Rand) injury {
		return s.powerCut(random.Perm(len(s.nodes))...)
	}),
	onVolumes("disk gone", between(time.Second, 2*time.Second), breakDisks(1, (*volume.Volume).Cut, true)),
	onVolumes("disk read-only", between(time.Second, 2*time.Second), breakDisks(1, (*volume.Volume).Forbid, false)),
	onVolumes("two disks read-only", between(time.Second, 2*time.Second), breakDisks(2, (*volume.Volume).Forbid, false)),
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
	damageFiles("damaged values", "keys/*/*"),
	damageFiles("damaged journal", "journal/*"),
	damageFiles("damaged index", "index-?"),
	damageFiles("damaged state", "state/*", "begin"),
	damageFiles("damaged identity", "node", "format"),
}

func privateMounts() { volume.PrivateMounts() }

// volumeBytes is the size of a node's disk.
const volumeBytes = 96 << 20

// onVolumes is a fault of nodes that have a file system of their own each.
func onVolumes(name string, hold [2]time.Duration, inject func(s *subject, random *rand.Rand) injury) fault {
	return fault{name: name, hold: hold, inject: inject, prepare: mountVolumes}
}

// slowSyncAndCutLink slows the disks of two nodes, and cuts the link from one of them to the third node.
// A write is visible on the third node first, while the node behind the cut can only read from the
// majority that lags. Without the cut, that depends on which replica it happens to prefer.
func slowSyncAndCutLink() fault {
	slow := tamperCalls("slow sync of two and a cut link", 2, "fdatasync,fsync,syncfs", "delay_enter=150000")
	f := slow
	// 'snakes check' uses r=quorum only part of the time, so the fault lasts for many of its turns.
	f.network, f.hold, f.load = cluster.Relayed, between(5*time.Second, 7*time.Second), 100
	f.needs = func() error { return errors.Join(slow.needs(), needsNetworks()) }
	f.inject = func(s *subject, random *rand.Rand) injury {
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

// mountVolumes gives each node a file system for its data.
func mountVolumes(s *subject, mount string) {
	options := strings.TrimSuffix("errors=remount-ro,"+mount, ",")
	for _, n := range s.Nodes() {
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

// powerCut takes the power from nodes, one shortly after the other. They stand still before their
// disks are gone: a sync that is under way when the power goes may return success, see
// volume.Volume.Cut, and the node must not report that.
func (s *subject) powerCut(victims ...int) injury {
	for _, v := range victims {
		s.Node(v).Freeze()
	}
	for _, v := range victims {
		cluster.Must(s.t, s.volumes[v].Cut())
		s.Node(v).End()
	}
	return injury{victims: victims, what: fmt.Sprintf("no power for %v", victims), heal: func() { s.restorePower(victims...) }}
}

func (s *subject) restorePower(nodes ...int) {
	for _, v := range nodes {
		cluster.Must(s.t, s.volumes[v].Restore())
	}
	s.startAgain(nodes)
}

// twoDropSyncs is a power cut after which two of three disks lack what they had confirmed. The
// third node stays away.
var twoDropSyncs = onVolumes("power cut of all, two disks drop syncs", between(0, 0), func(s *subject, random *rand.Rand) injury {
	order := random.Perm(len(s.nodes))
	for _, v := range order[:2] {
		cluster.Must(s.t, s.volumes[v].DropSyncs())
	}
	time.Sleep(2 * time.Second) // clients write meanwhile
	wound := s.powerCut(order...)
	wound.heal = func() { s.restorePower(order[:2]...) }
	return wound
})

// breakDisks has disks fail for good; their nodes run on until they are replaced. lying: a sync
// that was under way may have done nothing and return success.
func breakDisks(disks int, how func(*volume.Volume) error, lying bool) func(*subject, *rand.Rand) injury {
	return func(s *subject, random *rand.Rand) injury {
		broken := random.Perm(len(s.nodes))[:disks]
		for _, v := range broken {
			cluster.Must(s.t, how(s.volumes[v]))
		}
		return injury{victims: affectedNodes(s, broken), misled: lying, what: fmt.Sprintf("the disks of %v broken", broken), heal: func() {
			for _, v := range broken {
				s.Node(v).End()
				cluster.Must(s.t, s.volumes[v].Restore())
				s.Node(v).Start()
			}
		}}
	}
}

// fillDisks takes the room of disks but for some bytes, or all their inodes.
func fillDisks(disks int, but int64) func(*subject, *rand.Rand) injury {
	return func(s *subject, random *rand.Rand) injury {
		full := random.Perm(len(s.nodes))[:disks]
		for _, v := range full {
			cluster.Must(s.t, s.volumes[v].Fill(but))
		}
		return injury{victims: affectedNodes(s, full), what: fmt.Sprintf("the disks of %v full", full), heal: func() {
			for _, v := range full {
				cluster.Must(s.t, s.volumes[v].Empty())
			}
		}}
	}
}

// affectedNodes returns the nodes that may refuse clients while the disks of some take no writes:
// all, if the others are no majority.
func affectedNodes(s *subject, sick []int) []int {
	if 2*len(sick) >= len(s.nodes) {
		return s.allBut()
	}
	return sick
}

// tamperCalls has system calls of some nodes fail or take long, from the nth of a thread on if the
// verb says so. The nodes are restarted after that.
func tamperCalls(name string, nodes int, calls, verb string) fault {
	return fault{
		name: name, hold: between(time.Second, 2*time.Second),
		needs: func() error {
			_, err := exec.LookPath("strace")
			return err
		},
		inject: func(s *subject, random *rand.Rand) injury {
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
			return injury{victims: victims, what: fmt.Sprintf("%s of %v: %s", calls, victims, how), heal: func() {
				for i, v := range victims {
					if i > 0 {
						s.AwaitMembers(settleLimit) // so that a majority goes on
					}
					s.Node(v).End()
					cluster.Must(s.t, stops[i]())
					s.Node(v).Start()
				}
			}}
		},
	}
}

// attachStrace attaches strace to a process and returns when it is attached.
func attachStrace(pid int, calls, how string) (stop func() error, err error) {
	cmd := exec.Command("strace", "-f", "-o", "/dev/null", "-p", fmt.Sprint(pid), "-e", "trace="+calls, "-e", "inject="+calls+":"+how)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	said, err := cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(said)
	if !lines.Scan() || !strings.Contains(lines.Text(), "attached") {
		return nil, errors.Join(fmt.Errorf("strace says %q", lines.Text()), cmd.Process.Kill(), cmd.Wait())
	}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, said) // else strace would wait for a reader; Wait reports how it ended
	}()
	return func() error { // its process has ended
		<-drained
		if err := cmd.Wait(); err != nil && cmd.ProcessState.ExitCode() != 0 && cmd.ProcessState.Exited() {
			return fmt.Errorf("strace: %w", err)
		}
		return nil
	}, nil
}

// damageFiles flips bits in files of a node that does not run, or cuts them. A node that refuses to
// start then, and says why, gets an empty disk.
func damageFiles(name string, patterns ...string) fault {
	return fault{
		name: name, hold: between(200*time.Millisecond, 800*time.Millisecond),
		inject: func(s *subject, random *rand.Rand) injury {
			v := random.IntN(len(s.nodes))
			n := s.Node(v)
			n.Kill()
			done, err := damageSome(n.Data, patterns, random)
			cluster.Must(s.t, err)
			return injury{victims: []int{v}, diskLost: true, what: fmt.Sprintf("n%d: %s", v, done), heal: func() { s.startOrReplace(v) }}
		},
	}
}

// damageSome damages some of the files in dir and says which.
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
	return "damaged " + strings.Join(what, ", "), nil
}

// startOrReplace starts a node. If it refuses, it has to say why, and starts with an empty disk.
func (s *subject) startOrReplace(v int) {
	n := s.Node(v)
	logged := len(n.Log())
	n.Launch()
	for deadline := time.Now().Add(settleLimit); n.Running(); time.Sleep(5 * time.Millisecond) {
		if n.Do(http.MethodGet, "/-/healthy", "").Err == nil {
			return
		}
		if time.Now().After(deadline) {
			s.t.Fatalf("%s neither answers nor ends", n)
		}
	}
	code := n.AwaitExit(time.Second)
	said := strings.TrimSpace(n.Log()[logged:])
	if code != 1 || said == "" || strings.Contains(said, "goroutine ") {
		s.t.Errorf("%s refused its damaged data with exit code %d and %q, want 1 and a reason", n, code, said)
	}
	lines := slices.Collect(strings.Lines(said))
	s.t.Logf("%s refuses: %s", n, strings.TrimSpace(lines[len(lines)-1]))
	n.Wipe()
	n.Start("--join", s.Node((v+1)%len(s.nodes)).Addr())
}
