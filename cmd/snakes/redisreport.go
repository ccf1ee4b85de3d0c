package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/verdict"
)

// redisReport runs copies of Redis databases, and prints their progress and results.
type redisReport struct {
	verb    string // "import" or "export"
	options importOptions
	failed  uint64 // keys in all copies

	mu       sync.Mutex // guards out and progress while the copy runs
	out      io.Writer
	progress *progress
}

func (r *remoteCommands) newRedisReport(verb string, options importOptions) *redisReport {
	return &redisReport{verb: verb, options: options, out: r.stderr, progress: newProgress(r.stderr, verb)}
}

// run copies one database. It prints title once the source and the target have been checked.
func (p *redisReport) run(ctx context.Context, config redisimport.Config, title string) error {
	config.Prefix = p.options.prefix
	config.IfAbsent = p.options.ifAbsent
	config.OnNote = p.printLine
	config.OnSkip = func(name, reason string) {
		p.printLine(fmt.Sprintf("skipped %.200q: %s", name, printable(reason)))
	}
	copier, err := redisimport.Open(ctx, config)
	if err != nil {
		return err
	}
	defer copier.Close()
	p.printLine(title)
	for _, note := range copier.Notes {
		p.printLine(note)
	}
	err = p.runWithProgress(ctx, copier)
	counts := copier.Counts()
	p.failed += counts.Failed
	switch {
	case err == nil:
		p.printSummary(counts, config.Dump != nil)
	case counts.Copied > 0 && !p.options.dryRun:
		err = fmt.Errorf("at least %s %sed; it is safe to repeat the %s: %w",
			verdict.Count(int(counts.Copied), "key was", "keys were"), p.verb, p.verb, err)
	}
	return err
}

func (p *redisReport) printLine(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.progress.clear()
	fmt.Fprintln(p.out, text)
}

// runWithProgress runs the copy, and shows a progress bar on a terminal or prints a line from time
// to time.
func (p *redisReport) runWithProgress(ctx context.Context, copier *redisimport.Copier) error {
	done := make(chan error, 1)
	go func() { done <- copier.Run(ctx) }()
	interval := progressLogInterval
	if isTerminal(p.out) {
		interval = 250 * time.Millisecond
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for started := time.Now(); ; {
		select {
		case <-ticker.C:
			p.printProgress(copier.Counts().Total(), copier.Keys, time.Since(started))
		case err := <-done:
			p.progress.clear()
			if err != nil && ctx.Err() != nil {
				return errInterrupted
			}
			return err
		}
	}
}

// printProgress shows that done keys have been processed. total is 0 if it is unknown.
func (p *redisReport) printProgress(done uint64, total int64, elapsed time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := float64(done) / elapsed.Seconds()
	switch {
	case isTerminal(p.out) && total > 0:
		p.progress.showShare(float64(done)/float64(total), rate)
	case isTerminal(p.out):
		p.progress.draw(func() string { return fmt.Sprintf("%s  %d keys %9.0f/s", p.verb, done, rate) })
	case total > 0:
		fmt.Fprintf(p.out, "processed %d of about %d keys, %.0f per second\n", done, total, rate)
	default:
		fmt.Fprintf(p.out, "processed %d keys, %.0f per second\n", done, rate)
	}
}

func (p *redisReport) printSummary(counts redisimport.Counts, isDump bool) {
	verb := p.verb + "ed"
	if p.options.dryRun {
		verb = "would " + p.verb
	}
	fmt.Fprintf(p.out, "%s %s\n", verb, pluralize(counts.Copied, "key"))
	printCount := func(keys uint64, why string) {
		if keys > 0 {
			fmt.Fprintf(p.out, "skipped %s %s\n", pluralize(keys, "key"), why)
		}
	}
	printCount(counts.Existing, "that already existed")
	if isDump {
		printCount(counts.Expired, "that had expired")
	} else {
		printCount(counts.Expired, "that expired or disappeared during the "+p.verb)
	}
	printCount(counts.Unsupported, "of an unsupported type")
	if p.options.skipInvalid {
		printCount(counts.Failed, "that could not be "+p.verb+"ed")
	}
}

// checkFailures returns an error if any key of a supported type could not be copied, unless
// --skip-invalid accepts that.
func (p *redisReport) checkFailures() error {
	if p.failed == 0 || p.options.skipInvalid {
		return nil
	}
	return fmt.Errorf("%s could not be %sed; fix the causes above and repeat the %s, "+
		"or pass --skip-invalid to accept this", pluralize(p.failed, "key"), p.verb, p.verb)
}
