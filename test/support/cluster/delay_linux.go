package cluster

import (
	"fmt"
	"os"
	"slices"
	"sort"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// delayQueue delivers packets in the order in which they are due. With a goroutine for each packet, a
// constant delay would reorder them, which TCP takes for congestion.
//
// It waits on a timerfd, because the timers of an idle Go process fire up to a millisecond late.
type delayQueue struct {
	timer   *os.File
	timerFD int

	mu      sync.Mutex      // guards packets and the setting of the timer
	packets []delayedPacket // sorted by due
}

type delayedPacket struct {
	due  time.Time
	to   *os.File
	data []byte
}

func newDelayQueue() (*delayQueue, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, os.NewSyscallError("timerfd_create", err)
	}
	return &delayQueue{timer: os.NewFile(uintptr(fd), "timer"), timerFD: fd}, nil
}

// send writes a packet after each of the delays. Errors are ignored, because networks lose
// packets: the device may be closed, or its queue full. It must not be called after close.
func (q *delayQueue) send(to *os.File, packet []byte, delays []time.Duration) {
	for _, delay := range delays {
		if delay == 0 {
			_, _ = to.Write(packet)
			continue
		}
		due := time.Now().Add(delay)
		q.mu.Lock()
		at := sort.Search(len(q.packets), func(i int) bool { return q.packets[i].due.After(due) })
		q.packets = slices.Insert(q.packets, at, delayedPacket{due, to, slices.Clone(packet)})
		if at == 0 {
			q.setTimer()
		}
		q.mu.Unlock()
	}
}

// deliver writes the packets when they are due, until the queue is closed.
func (q *delayQueue) deliver() {
	var expirations [8]byte
	for {
		if _, err := q.timer.Read(expirations[:]); err != nil {
			return
		}
		q.mu.Lock()
		for len(q.packets) > 0 && time.Until(q.packets[0].due) <= 0 {
			_, _ = q.packets[0].to.Write(q.packets[0].data)
			q.packets = q.packets[1:]
		}
		if len(q.packets) > 0 {
			q.setTimer()
		}
		q.mu.Unlock()
	}
}

// setTimer makes the timer fire when the first packet is due. q.mu must be held.
func (q *delayQueue) setTimer() {
	wait := max(time.Until(q.packets[0].due), 1) // zero would stop the timer
	setting := unix.ItimerSpec{Value: unix.NsecToTimespec(wait.Nanoseconds())}
	if err := unix.TimerfdSettime(q.timerFD, 0, &setting, nil); err != nil {
		panic(fmt.Sprintf("set the timer of the relay: %v", err)) // only invalid arguments cause this
	}
}

// close drops the waiting packets and stops deliver.
func (q *delayQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.packets = nil
	_ = q.timer.Close() // a timer has no data to lose
}
