package power

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// syncCalls maps the system calls that make data durable to their names in a step.
var syncCalls = map[uint32]string{
	unix.SYS_FDATASYNC: "sync",
	unix.SYS_FSYNC:     "syncdir", // the store uses it for directories, or for its lock file if those cannot be synced
	unix.SYS_SYNCFS:    "syncall",
}

// step is a sync that a node is about to perform, such as "sync journal/0000000000000001".
type step struct {
	op   string
	name string // relative to the data directory, which itself is "."
}

// String implements fmt.Stringer.
func (s step) String() string { return s.op + " " + s.name }

// These environment variables make the test binary execute a node with intercepted syncs. They name
// the snakes binary, and the socket that receives the seccomp listener.
const (
	programVariable = "POWER_PROGRAM"
	socketVariable  = "POWER_SOCKET"
)

// becomeNode installs the seccomp filter and replaces this process by the node. The caller must
// have locked its OS thread.
func becomeNode() error {
	listener, err := installFilter()
	if err != nil {
		return err
	}
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Net: "unix", Name: os.Getenv(socketVariable)})
	if err != nil {
		return err
	}
	if _, _, err := conn.WriteMsgUnix([]byte{0}, unix.UnixRights(listener), nil); err != nil {
		return err
	}
	program := os.Getenv(programVariable)
	args := append([]string{program}, os.Args[1:]...)
	return os.NewSyscallError("execve", unix.Exec(program, args, os.Environ()))
}

// installFilter intercepts the syncs of this thread and of the program that it executes. Each sync
// blocks until a process responds on the returned file descriptor, see seccomp_unotify(2).
func installFilter() (listener int, err error) {
	const loadNumber = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
	filter := []unix.SockFilter{{Code: loadNumber}} // the number is the first field of struct seccomp_data
	for number := range syncCalls {
		filter = append(filter,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: number},
			unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	filter = append(filter, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags,
		uintptr(unsafe.Pointer(&program)))
	runtime.KeepAlive(filter)
	if errno != 0 {
		return 0, os.NewSyscallError("seccomp", errno)
	}
	return int(fd), nil
}

// watch intercepts the syncs of a node, across all its restarts.
type watch struct {
	socket *net.UnixListener
	data   string // the data directory
	wg     sync.WaitGroup

	mu  sync.Mutex             // held while on is called
	on  func(step) (skip bool) // nil: syncs are not reported
	err error                  // the errors that stopped the interception
}

// newWatch listens on a Unix socket in dir until closeWatch is called.
func newWatch(dir, data string) (*watch, error) {
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: filepath.Join(dir, "socket")})
	if err != nil {
		return nil, err
	}
	w := &watch{socket: socket, data: data}
	w.wg.Go(func() {
		for {
			conn, err := socket.AcceptUnix()
			if err != nil {
				return // closed
			}
			listener, err := receiveFile(conn)
			if errors.Is(err, io.EOF) {
				continue // killed before it became a node
			}
			if err != nil {
				w.recordError(err)
				continue
			}
			w.wg.Go(func() { w.recordError(w.answerCalls(listener)) })
		}
	})
	return w, nil
}

// socketPath returns the socket to which nodes send their seccomp listeners.
func (w *watch) socketPath() string { return w.socket.Addr().String() }

func receiveFile(conn *net.UnixConn) (int, error) {
	defer conn.Close()
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) != 1 {
		return 0, errors.Join(errors.New("a node sent no listener"), err)
	}
	files, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(files) != 1 {
		return 0, errors.Join(errors.New("a node sent no listener"), err)
	}
	return files[0], nil
}

func (w *watch) recordError(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = errors.Join(w.err, err)
}

// setListener sets the function that is called before each sync. If it returns true, the sync is
// skipped and reports success. Calls do not overlap, so the node's other syncs wait meanwhile.
// setListener returns any earlier error of the interception.
func (w *watch) setListener(on func(step) (skip bool)) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.on = on
	return w.err
}

// closeWatch closes the socket and waits until all watched processes have exited.
func (w *watch) closeWatch() error {
	err := w.socket.Close()
	w.wg.Wait()
	return errors.Join(err, w.err)
}

// notification and answer are struct seccomp_notif and seccomp_notif_resp of linux/seccomp.h.
type notification struct {
	id     uint64
	pid    uint32
	_      uint32 // flags
	number int32
	_      uint32 // architecture
	_      uint64 // instruction pointer
	args   [6]uint64
}

type answer struct {
	id    uint64
	value int64
	errno int32
	flags uint32
}

// answerCalls handles the syncs of one process until it exits.
func (w *watch) answerCalls(listener int) error {
	defer unix.Close(listener)
	for {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err == unix.EINTR {
			continue
		} else if err != nil {
			return os.NewSyscallError("poll", err)
		}
		if ready[0].Revents&unix.POLLIN == 0 {
			return nil // all threads are gone
		}
		var n notification
		err := callIoctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
		if err == unix.ENOENT || err == unix.EINTR {
			continue // the thread has exited
		}
		if err != nil {
			return os.NewSyscallError("receive a system call", err)
		}
		a := answer{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		if w.askListener(n) {
			a.flags = 0
		}
		err = callIoctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&a))
		if err != nil && err != unix.ENOENT {
			return os.NewSyscallError("respond to a system call", err)
		}
	}
}

func (w *watch) askListener(n notification) (skip bool) {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/fd/%d", n.pid, n.args[0]))
	if err != nil {
		return false // the process is gone
	}
	name, err := filepath.Rel(w.data, strings.TrimSuffix(path, " (deleted)"))
	if err != nil {
		name = path
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.on != nil && w.on(step{syncCalls[uint32(n.number)], name})
}

func callIoctl(fd int, request uintptr, argument unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != 0 {
		return errno
	}
	return nil
}
