package volume

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// A limited volume has a FUSE file between its loop device and its image, whose server delays each request. The limit
// thus applies below the file system, after the kernel has merged adjacent requests, as on a network volume.

// Speed describes a network volume. The zero value is unlimited.
type Speed struct {
	IOPS, BytesPerSecond      int
	ReadLatency, WriteLatency time.Duration
	// HasFreeReads exempts reads from the limits, as if the page cache had all files. HasFreeRereads exempts only the
	// blocks that were used since the last Limit, because some machines evict idle pages even with free memory.
	HasFreeReads, HasFreeRereads bool
}

// Small is the speed of a small cloud volume.
var Small = Speed{
	IOPS: 500, BytesPerSecond: 60e6, ReadLatency: 2 * time.Millisecond, WriteLatency: 3 * time.Millisecond,
}

const (
	// serverVariable makes a program that imports this package run as a FUSE server.
	serverVariable = "SNAKES_VOLUME_SERVER"
	// burstTime is the unused time that a volume may catch up on.
	burstTime = 100 * time.Millisecond
	// maxRequestBytes is the size of the largest request. The kernel splits larger ones.
	maxRequestBytes = 256 << 10
)

// limiter is the FUSE file of a volume, and its server.
type limiter struct {
	file   *os.File
	speeds io.Writer
}

// Limit changes the speed of a volume that was created with Kind.IsLimited.
func (v *Volume) Limit(s Speed) error { return json.NewEncoder(v.limiter.speeds).Encode(s) }

// newLimiter mounts a FUSE file with the content of image.
func newLimiter(image *os.File) (*limiter, error) {
	self, err := os.Executable()
	path := image.Name() + ".limited"
	if err := errors.Join(err, os.WriteFile(path, nil, 0o600)); err != nil {
		return nil, err
	}
	fuse, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer fuse.Close()
	options := fmt.Sprintf("fd=%d,rootmode=100600,user_id=0,group_id=0", fuse.Fd())
	if err := unix.Mount("volume", path, "fuse", 0, options); err != nil {
		return nil, fmt.Errorf("a FUSE mount: %w", err)
	}
	// The server must outlive the file system, so it is outside this process's mount namespace and process group. It
	// exits when its file is unmounted.
	server := exec.Command("nsenter", "--mount=/proc/self/fd/5", "nice", "-n", "-15", self)
	server.Env = append(os.Environ(), serverVariable+"=1")
	server.ExtraFiles = []*os.File{fuse, image, originalMounts}
	server.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	l := new(limiter)
	if l.speeds, err = server.StdinPipe(); err == nil {
		err = server.Start()
	}
	fuse.Close() // so that the next call fails if the server does
	if err == nil {
		go server.Wait() // a failure causes I/O errors
		l.file, err = os.OpenFile(path, os.O_RDWR|unix.O_DIRECT, 0)
	}
	return l, errors.Join(err, unix.Unmount(path, unix.MNT_DETACH)) // the mount lasts until l.file is closed
}

func init() {
	if os.Getenv(serverVariable) != "" {
		s := &fuseServer{fuse: 3, image: os.NewFile(4, "image")}
		s.speed.Store(new(Speed))
		go s.readSpeeds()
		s.serve()
		os.Exit(0)
	}
}

// The operations, flags and layouts are those of linux/fuse.h, version 7.31.
const (
	fuseForget      = 2
	fuseGetattr     = 3
	fuseOpen        = 14
	fuseRead        = 15
	fuseWrite       = 16
	fuseRelease     = 18
	fuseInit        = 26
	fuseInterrupt   = 36
	fuseBatchForget = 42
	// fuseFlags has FUSE_ASYNC_READ, FUSE_BIG_WRITES, FUSE_ASYNC_DIO and FUSE_MAX_PAGES.
	fuseFlags = 1<<0 | 1<<5 | 1<<15 | 1<<22
)

// fuseRequest is fuse_in_header, followed by the fields that fuse_read_in and fuse_write_in share.
type fuseRequest struct {
	Length, Operation uint32
	ID                uint64
	_                 [32]byte
	Offset            int64
	Size              uint32
	_                 [20]byte
}

// fuseServer serves one file.
type fuseServer struct {
	fuse     int
	image    *os.File
	speed    atomic.Pointer[Speed]
	admitted time.Time // when the last request gets its turn
	// used has the blocks that were read or written at the speed usedAt.
	used   map[int64]bool
	usedAt *Speed
}

func (s *fuseServer) readSpeeds() {
	decoder := json.NewDecoder(os.Stdin)
	for speed := new(Speed); decoder.Decode(speed) == nil; speed = new(Speed) {
		s.speed.Store(speed)
	}
	s.speed.Store(new(Speed))
}

func (s *fuseServer) serve() {
	buffer := make([]byte, 2*maxRequestBytes)
	for {
		if _, err := unix.Read(s.fuse, buffer); err == unix.EINTR {
			continue
		} else if err != nil {
			return
		}
		var r fuseRequest
		n, _ := binary.Decode(buffer, binary.NativeEndian, &r) // the buffer is long enough
		s.handle(r, buffer[n:])
	}
}

func (s *fuseServer) handle(r fuseRequest, data []byte) {
	switch r.Operation {
	case fuseInit:
		const queue = 512
		s.reply(r, nil, []uint32{7, 31, 0, fuseFlags}, []uint16{queue, queue}, []uint32{maxRequestBytes, 1},
			uint16(maxRequestBytes/os.Getpagesize()), [34]byte{})
	case fuseGetattr:
		const validSeconds = 1 << 20
		size, err := s.image.Seek(0, io.SeekEnd)
		s.reply(r, err, [8]int64{0: validSeconds, 2: 1, 3: size}, [10]uint32{3: unix.S_IFREG | 0o600, 4: 1})
	case fuseOpen:
		s.reply(r, nil, [16]byte{})
	case fuseRelease:
		s.reply(r, nil)
	case fuseRead:
		content := make([]byte, r.Size)
		_, err := s.image.ReadAt(content, r.Offset)
		s.delay(r, s.speed.Load().ReadLatency, func() { s.reply(r, err, content) })
	case fuseWrite:
		_, err := s.image.WriteAt(data[:r.Size], r.Offset)
		s.delay(r, s.speed.Load().WriteLatency, func() { s.reply(r, err, []uint32{r.Size, 0}) })
	case fuseForget, fuseBatchForget, fuseInterrupt: // these have no reply
	default: // including syncs, which the kernel then treats as successful
		s.reply(r, unix.ENOSYS)
	}
}

// delay calls reply when the request has had its turn, and its latency has passed.
func (s *fuseServer) delay(r fuseRequest, latency time.Duration, reply func()) {
	speed := s.speed.Load()
	if speed.IOPS == 0 || s.isFree(r, speed) {
		reply()
		return
	}
	if earliest := time.Now().Add(-burstTime); s.admitted.Before(earliest) {
		s.admitted = earliest
	}
	transfer := time.Duration(r.Size) * time.Second / time.Duration(speed.BytesPerSecond)
	s.admitted = s.admitted.Add(max(time.Second/time.Duration(speed.IOPS), transfer))
	time.AfterFunc(max(0, time.Until(s.admitted))+latency, reply)
}

// isFree records the blocks of a request, and reports whether it is a read that speed exempts from its limits.
func (s *fuseServer) isFree(r fuseRequest, speed *Speed) bool {
	const blockBytes = 4096
	if !speed.HasFreeRereads {
		return speed.HasFreeReads && r.Operation == fuseRead
	}
	if s.usedAt != speed {
		s.usedAt = speed
		s.used = make(map[int64]bool)
	}
	isReread := r.Operation == fuseRead
	for block := r.Offset / blockBytes; block*blockBytes < r.Offset+int64(r.Size); block++ {
		isReread = isReread && s.used[block]
		s.used[block] = true
	}
	return isReread
}

// reply sends fuse_out_header, and the fields unless there is an error.
func (s *fuseServer) reply(r fuseRequest, err error, fields ...any) {
	var code unix.Errno
	if err != nil {
		fields = nil
		code = unix.EIO
		errors.As(err, &code)
	}
	var message []byte
	for _, field := range slices.Concat([]any{uint32(0), -int32(code), r.ID}, fields) {
		message, _ = binary.Append(message, binary.NativeEndian, field) // all fields have a fixed size
	}
	binary.NativeEndian.PutUint32(message, uint32(len(message)))
	_, _ = unix.Write(s.fuse, message) // fails if the request has been aborted
}

// Reads returns the number of read requests that the device has completed, after the kernel has merged them.
func (v *Volume) Reads() (count int, err error) {
	stat, err := os.ReadFile("/sys/block/" + filepath.Base(v.loop.Name()) + "/stat")
	if err == nil {
		_, err = fmt.Sscan(string(stat), &count)
	}
	return count, err
}
