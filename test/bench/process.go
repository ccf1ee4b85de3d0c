//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// process is one server under test.
type process struct {
	name  string
	cmd   *exec.Cmd
	log   string        // the file with its output
	ended chan struct{} // closed when the process has exited
}

// startProcess starts binary and appends its output to the file log. Linux kills the server when
// the thread that started it exits (PR_SET_PDEATHSIG, prctl(2)). Only the main goroutine may call
// startProcess, because it is locked to the main thread, which lives as long as this process.
func startProcess(name, log, binary string, args ...string) (*process, error) {
	output, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	defer output.Close()
	p := &process{name: name, cmd: exec.Command(binary, args...), log: log, ended: make(chan struct{})}
	p.cmd.Stdout = output
	p.cmd.Stderr = output
	// A separate process group keeps Ctrl-C from reaching the server. This process handles the
	// signal and stops the server.
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "SNAKES_") && !strings.HasPrefix(variable, "ETCD_") {
			p.cmd.Env = append(p.cmd.Env, variable)
		}
	}
	p.cmd.Env = append(p.cmd.Env, "NO_PROXY=*") // servers connect only to each other
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		_ = p.cmd.Wait() // callers decide whether the exit is an error
		close(p.ended)
	}()
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil {
		return fmt.Errorf("signal %v to %s: %w", s, p.name, err)
	}
	return nil
}

// kill kills the process and waits for it. It does nothing if the process has already exited.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have exited already
	<-p.ended
}

// stop sends SIGTERM and waits for the process. After 30 s, it kills the process and returns an
// error.
func (p *process) stop() error {
	if err := p.signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.ended:
		return nil
	case <-time.After(30 * time.Second):
		p.kill()
		return fmt.Errorf("%s did not exit within 30 s of SIGTERM", p.name)
	}
}

// checkRunning returns nil while the process is running, then an error with the end of its log.
func (p *process) checkRunning() error {
	select {
	case <-p.ended:
	default:
		return nil
	}
	text, err := os.ReadFile(p.log)
	if err != nil {
		text = []byte(err.Error())
	}
	return fmt.Errorf("%s has exited: %s", p.name, text[max(0, len(text)-1000):])
}

// waitFor polls check until it returns nil. After limit, or when ctx is done, it returns an error
// that includes what and the last error of check.
func waitFor(ctx context.Context, limit time.Duration, what string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(fmt.Errorf("wait for %s: %w", what, context.Cause(ctx)), err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// freePorts returns n ports of the loopback address that are free for TCP and UDP. Outgoing
// connections and the clusters of package test/support/cluster use higher ports, so neither takes the port
// of a node that is down.
func freePorts(n int) ([]int, error) {
	var ports []int
	for port := 11000 + os.Getpid()%40*100; port < 16000; port++ {
		if len(ports) == n {
			return ports, nil
		}
		tcp, err := net.Listen("tcp", loopback(port))
		if err != nil {
			continue
		}
		udp, err := net.ListenPacket("udp", loopback(port))
		if err == nil {
			err = udp.Close()
		}
		if errors.Join(err, tcp.Close()) == nil {
			ports = append(ports, port)
		}
	}
	return nil, errors.New("no free ports below 16000")
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

func loopbackURLs(ports []int) []string {
	var urls []string
	for _, port := range ports {
		urls = append(urls, "http://"+loopback(port))
	}
	return urls
}
