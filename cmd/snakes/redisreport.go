package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/internal/redisimport"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/verdict"
)

const (
	// progressLogInterval is how often a copy prints its progress without a terminal.
	progressLogInterval = 5 * time.Second
	// maxShortenedNotes limits the long keys that a copy names. A dry run names all.
	maxShortenedNotes = 10
)

// redisReport runs copies of Redis databases, and prints their progress and results.
type redisReport struct {
	verb      string // "import" or "export"
	options   importOptions
	patterns  redisimport.Patterns // shared by all copies
	listsKeys bool                 // in result

	mu       sync.Mutex // guards the fields below while a copy runs
	out      io.Writer
	progress *progress
	result   copyResult
}

// databaseCopy is the copy of one database.
type databaseCopy struct {
	*redisimport.Copier // nil until it is open
	config              redisimport.Config
	name                string // of the source, for messages
	title               string
	database            int // in the cluster

	survey     redisimport.Survey
	mustCreate bool // the target is yet to become atomic
	shortened  int
}

func (r *remoteCommands) newRedisReport(verb string, options importOptions) *redisReport {
	return &redisReport{
		verb: verb, options: options, listsKeys: r.wantsJSON(), out: r.stderr, progress: newProgress(r.stderr, verb),
		result: copyResult{DryRun: options.dryRun}, patterns: redisimport.CompilePatterns(options.match),
	}
}

// open connects to the source and checks the target. After a success, the caller must close d.
func (p *redisReport) open(ctx context.Context, d *databaseCopy) (err error) {
	d.config.Prefix = p.options.prefix
	d.config.Patterns = p.patterns
	d.config.IfAbsent = p.options.ifAbsent
	d.config.DryRun = p.options.dryRun
	d.config.DeletesStale = p.options.deleteStale
	d.config.OnNote = p.note
	d.config.OnSkip = func(name, reason string) {
		p.printLine(fmt.Sprintf("skipped %.200q: %s", name, printable(reason)))
		p.list(&p.result.Skipped, d, name, reason)
	}
	d.config.OnShorten = func(name string) {
		if d.shortened++; p.options.dryRun || d.shortened <= maxShortenedNotes {
			p.printLine(fmt.Sprintf("the long key %.200q is stored under a hash of its name", name))
		}
		p.list(&p.result.Shortened, d, name, "")
	}
	d.Copier, err = redisimport.Open(ctx, d.config)
	return err
}

func (p *redisReport) list(keys *[]listedKey, d *databaseCopy, name, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listsKeys {
		*keys = append(*keys, listedKey{&d.config.Source.Database, client.EncodeKey(name), reason})
	}
}

// validate lists the keys of a file that cannot be copied. checkValidation returns the error for them.
func (p *redisReport) validate(ctx context.Context, d *databaseCopy) error {
	failed, err := d.Validate(ctx, func(name, reason string) {
		p.printLine(fmt.Sprintf("cannot import %.200q from %s: %s", name, d.name, printable(reason)))
		p.list(&p.result.Skipped, d, name, reason)
	})
	p.result.Failed += failed
	return err
}

func (p *redisReport) checkValidation() error {
	if p.result.Failed == 0 {
		return nil
	}
	return fmt.Errorf("nothing was written, because %s cannot be imported; fix the causes above, "+
		"or pass --skip-invalid to import the others", pluralize(p.result.Failed, "key"))
}

// confirmDeletion asks before the copies start, so that they can finish unattended.
func (r *remoteCommands) confirmDeletion(ctx context.Context, options importOptions, copies ...*databaseCopy) error {
	var lines []string
	for _, d := range copies {
		if d.survey.Stale > 0 {
			lines = append(lines, fmt.Sprintf("After the copy, this permanently deletes %s in %s that %s lacks.",
				pluralize(d.survey.Stale, "key"), d.config.Targets[0], d.name))
		}
	}
	if len(lines) == 0 || options.dryRun {
		return nil
	}
	return r.confirm(ctx, strings.Join(lines, "\n"))
}

// runAll runs the copies, and then reports or deletes their stale keys.
func (p *redisReport) runAll(ctx context.Context, copies ...*databaseCopy) error {
	for _, d := range copies {
		if err := p.run(ctx, d); err != nil {
			return err
		}
	}
	for _, warning := range p.patterns.Warnings() {
		p.note(warning)
	}
	for i, d := range copies {
		result := &p.result.Databases[i]
		err := p.handleStale(ctx, d, result)
		p.result.add(copyCounts{Stale: result.Stale, Deleted: result.Deleted})
		if err != nil {
			return err
		}
	}
	return p.checkFailures(len(copies) > 0 && copies[0].config.Dump != nil)
}

func (p *redisReport) run(ctx context.Context, d *databaseCopy) error {
	p.printLine(d.title)
	for _, note := range d.Notes {
		p.note(note)
	}
	err := p.runWithProgress(ctx, d.Copier)
	counts := copyCounts{Counts: d.Counts()}
	p.result.add(counts)
	p.result.Databases = append(p.result.Databases,
		databaseResult{d.config.Source.Database, d.config.Targets[0].Database, counts})
	if d.shortened > 0 {
		p.note(fmt.Sprintf("%d of the keys lose their long names: commands still find them, but KEYS and SCAN "+
			"return a hash, and they cannot be exported to Redis; an atomic database keeps such names", d.shortened))
	}
	switch {
	case err == nil:
		p.printSummary(counts.Counts, d.config.Dump != nil)
	case counts.Copied > 0 && !p.options.dryRun:
		err = fmt.Errorf("at least %s %sed; it is safe to repeat the %s: %w",
			verdict.Count(int(counts.Copied), "key was", "keys were"), p.verb, p.verb, err)
	}
	return err
}

// handleStale reports or deletes the keys that only the target of a finished copy has.
func (p *redisReport) handleStale(ctx context.Context, d *databaseCopy, result *databaseResult) (err error) {
	result.Stale = d.Stale()
	found := fmt.Sprintf("database %d of the target already had %s that the source lacks",
		result.Target, pluralize(result.Stale, "key"))
	switch {
	case result.Stale == 0:
	case !d.CanDelete():
		p.note(found)
	case !p.options.deleteStale:
		p.note(found + "; to delete such keys, pass --delete-stale")
	case p.result.Failed > 0: // the target may have the only usable copy of a key that has failed
		p.note(found + "; nothing is deleted, because the copy is incomplete")
	case p.options.dryRun:
		result.Deleted = result.Stale
		p.printLine(fmt.Sprintf("would delete %s in database %d", pluralize(result.Stale, "stale key"), result.Target))
	default:
		result.Deleted, err = d.DeleteStale(ctx)
		p.printLine(fmt.Sprintf("deleted %s in database %d", pluralize(result.Deleted, "stale key"), result.Target))
	}
	return err
}

// note prints a line, and adds it to the result.
func (p *redisReport) note(text string) {
	p.printLine(text)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.result.Notes = append(p.result.Notes, text)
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
func (p *redisReport) checkFailures(isFile bool) error {
	keys := pluralize(p.result.Failed, "key")
	switch {
	case p.result.Failed == 0 || p.options.skipInvalid:
		return nil
	case isFile && p.options.dryRun:
		return fmt.Errorf("the import would write nothing, because %s cannot be imported; fix the causes above, "+
			"or pass --skip-invalid to import the others", keys)
	}
	return fmt.Errorf("%s could not be %sed; fix the causes above and repeat the %s, "+
		"or pass --skip-invalid to accept this", keys, p.verb, p.verb)
}
