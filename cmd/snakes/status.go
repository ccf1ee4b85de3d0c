package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/protocol7/snakes/cmd/snakes/internal/cli"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
)

const (
	// statusPollInterval is how often --wait polls the nodes.
	statusPollInterval = 200 * time.Millisecond
	// defaultStatusWait is how long --wait waits if --timeout is not given.
	defaultStatusWait = time.Minute
)

func (r *remoteCommands) newStatusCommand() *cobra.Command {
	var wait string
	var quiet bool
	cmd := &cobra.Command{
		Use:   "status [--wait ready|alive=N|atomic=LIST] [-q]",
		Short: "Show whether the cluster is healthy, and what to do if not",
		Long: `Queries the nodes at --server and all members that they know, and prints the state of the cluster: a
verdict, a table of the members, and a suggested fix for each problem. The verdict is one of:

  OK         all members are healthy
  INSECURE   all members are healthy, but anyone on the network can read and write all keys
  DEGRADED   a member is down or has a problem; reads and writes still succeed
  SPLIT      network partition: some running members cannot reach each other
  NO WRITES  no responding node accepts writes; the summary states whether reads succeed

Problems that do not affect the verdict are labelled WARNING or NOTE. With -o json, each problem has
a stable code.

The exit code is 0 for OK and INSECURE, 1 for DEGRADED and SPLIT, 4 for NO WRITES, and 5 if no
server responds.

With --wait, the command polls until a condition holds. "ready" waits until every member is alive
and ready, and "alive=3" waits until every responding node sees at least 3 members alive.
"atomic=0-15" waits until these databases are ready on every responding node. All conditions ignore
replicas, except one at --server. The exit code is then 0, or 4 if --timeout (default 1m) expires
first.

With -q, the command is a readiness check for the node at --server. It prints nothing and exits with
0 if the node is ready, 4 if it is not, and 5 if it does not respond. A node can be ready while
other members are down.`,
		Example: "  snakes status\n" +
			"  snakes status -q || echo not ready\n" +
			"  snakes status --wait ready --timeout 2m\n" +
			"  snakes status -o json | jq .verdict",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case quiet && wait != "":
				return usageErrorf(cmd, "-q and --wait cannot be used together")
			case quiet:
				return r.checkReady(cmd.Context())
			case wait == "":
				return r.sendRequest(cmd.Context(), r.showStatus)
			}
			reached, err := parseWaitCondition(wait)
			if err != nil {
				return usageErrorf(cmd, "%v", err)
			}
			r.setDefaultTimeout(cmd, defaultStatusWait)
			return r.sendRequest(cmd.Context(), func(ctx context.Context, c *client.Client) error {
				return r.awaitStatus(ctx, c, wait, reached)
			})
		},
	}
	cmd.Flags().StringVar(&wait, "wait", "", "wait until a `CONDITION` holds: ready, alive=N or atomic=LIST")
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "print nothing; exit with 0 if the node at --server is ready")
	return cmd
}

// checkReady prints nothing and returns the exit code for whether a node at --server is ready.
func (r *remoteCommands) checkReady(ctx context.Context) error {
	authorities, err := r.readRootCAs()
	if err != nil {
		return err
	}
	return r.probe(ctx, "/-/ready", &tls.Config{RootCAs: authorities})
}

// exitSilently converts an error response or an unreachable server to a *silentExit. Other errors
// concern the command line, and are returned unchanged.
func exitSilently(err error) error {
	if isA[*client.Error](err) {
		return &silentExit{4}
	}
	if errors.Is(err, client.ErrUnreachable) {
		return &silentExit{5}
	}
	return err
}

// statusReport is the output of 'snakes status -o json'.
type statusReport struct {
	protection string // see verdict.Protection

	verdict.Verdict
	// Views holds the responses of all nodes, sorted by name.
	Views []nodeView `json:"views"`
	// LastBackup is the newest successful backup that any node reports, or nil.
	LastBackup *client.BackupInfo `json:"last_backup,omitempty"`
}

// nodeView is one node's response to GET /-/members, or the error of that request.
type nodeView struct {
	ID      string          `json:"id"`
	Server  string          `json:"server"`
	Error   string          `json:"error,omitempty"`
	Members *client.Members `json:"members"`
}

func newStatusReport(views []client.View, now time.Time) statusReport {
	report := statusReport{Verdict: verdict.Of(views, now), Views: []nodeView{}, LastBackup: verdict.LastBackup(views)}
	report.protection = verdict.Protection(views)
	for _, v := range views {
		view := nodeView{ID: v.ID, Server: v.Server}
		if v.Err != nil {
			view.Error = v.Err.Error()
		} else {
			view.Members = &v.Members
		}
		report.Views = append(report.Views, view)
	}
	return report
}

func (r *remoteCommands) showStatus(ctx context.Context, c *client.Client) error {
	views, err := c.Survey(ctx)
	if (isLocalNodeSilent(c, err) || r.local != nil && isRefused(err)) && !r.wantsJSON() {
		fmt.Fprintln(r.stderr, "snakes:", errorText(err))
		return cmp.Or(r.explainLocalNode(ctx, c.Servers()[0], err), error(&silentExit{5}))
	}
	if err != nil {
		return err
	}
	word, err := r.printStatus(views)
	if err != nil {
		return err
	}
	switch word {
	case verdict.OK, verdict.Insecure:
		return nil
	case verdict.NoWrites:
		return &silentExit{4}
	}
	return &silentExit{1}
}

// printStatus prints the status and returns its verdict.
func (r *remoteCommands) printStatus(views []client.View) (verdict.Word, error) {
	now := time.Now()
	report := newStatusReport(views, now)
	r.completeCommands(report.Problems)
	return report.Word, r.console().PrintResult(report, formatStatus(report, now))
}

// completeCommands adds --token-file and --cacert to the suggested commands, so
// that they work as printed.
func (r *remoteCommands) completeCommands(problems []verdict.Problem) {
	flags := ""
	curlFlags := ""
	local := cmp.Or(r.local, new(localServer))
	if file := cmp.Or(r.tokenFile, local.tokenFile); file != "" {
		flags += " --token-file " + text.Quote(file)
	}
	if file := cmp.Or(r.caFile, local.certFile); file != "" {
		flags += " --cacert " + text.Quote(file)
		curlFlags = " --cacert " + text.Quote(file)
	}
	complete := func(command *string) {
		if strings.HasPrefix(*command, "snakes ") && strings.Contains(*command, " --server ") {
			*command += flags
		}
		if rest, isCurl := strings.CutPrefix(*command, "curl "); isCurl && strings.Contains(rest, "https://") {
			*command = "curl" + curlFlags + " " + rest
		}
	}
	for i := range problems {
		complete(&problems[i].Command)
		if problems[i].LastResort != nil {
			complete(&problems[i].LastResort.Command)
		}
	}
}

// waitCondition reports whether one node sees the cluster in the state that --wait waits for.
type waitCondition func(m *client.Members) bool

func parseWaitCondition(text string) (waitCondition, error) {
	if text == "ready" {
		return isReady, nil
	}
	if count, found := strings.CutPrefix(text, "alive="); found {
		if n, err := strconv.Atoi(count); err == nil && n > 0 {
			return func(m *client.Members) bool { return m.Alive >= n }, nil
		}
	}
	list, isValid := strings.CutPrefix(text, "atomic=")
	for item := range strings.SplitSeq(list, ",") {
		_, _, isRange := token.ParseDatabaseRange(strings.TrimSuffix(item, ":redeliver"))
		isValid = isValid && isRange
	}
	if !isValid {
		return nil, fmt.Errorf("--wait %q must be ready or alive=N, where N is a positive integer, "+
			"or list databases as in atomic=0-15", text)
	}
	return func(m *client.Members) bool { return verdict.AreDatabasesReady(m, list) }, nil
}

// isReady reports whether the responding node is ready and sees every member alive.
func isReady(m *client.Members) bool {
	isMissing := func(m client.Member) bool {
		return !m.Learner && m.State != "joining" && (m.State != "alive" || !m.Synced)
	}
	return len(m.Unready) == 0 && !slices.ContainsFunc(m.Members, isMissing)
}

// everyResponse reports whether at least one node responded and condition holds for all responses.
// It skips replicas other than the first server, because in a large fleet some are always starting.
func everyResponse(views []client.View, condition waitCondition) bool {
	answered := false
	for i, v := range views {
		if v.Err != nil || i > 0 && isReplica(v.Members) {
			continue
		}
		if !condition(&v.Members) {
			return false
		}
		answered = true
	}
	return answered
}

// awaitStatus polls all nodes until reached holds for each, and then prints the status. On timeout,
// it prints the last status and returns a *silentExit. wait is the value of --wait.
func (r *remoteCommands) awaitStatus(ctx context.Context, c *client.Client, wait string, reached waitCondition) error {
	var last []client.View
	var lastErr error
	for range every(ctx, statusPollInterval) {
		views, err := c.Survey(ctx)
		if ctx.Err() != nil {
			break // the requests were cut short
		}
		if err == nil && everyResponse(views, reached) {
			_, err := r.printStatus(views)
			return err
		}
		if isPermanent(err) {
			return err
		}
		last = views
		lastErr = err
	}
	if lastErr != nil {
		return lastErr
	}
	if _, timeout := errors.AsType[cli.TimeoutError](context.Cause(ctx)); !timeout {
		return cli.ErrInterrupted
	}
	if last != nil {
		if _, err := r.printStatus(last); err != nil {
			return err
		}
	}
	fmt.Fprintf(r.stderr, "snakes: status: the cluster did not reach %s within %v\n", wait, r.timeout)
	return &silentExit{4}
}

// isPermanent reports whether retrying cannot fix err: the token or the certificate is wrong, or
// the server is not a snakes node.
func isPermanent(err error) bool {
	answer, isAnswer := errors.AsType[*client.Error](err)
	return isA[*tls.CertificateVerificationError](err) ||
		isAnswer && answer.Status/100 == 4 && answer.Status != http.StatusTooManyRequests
}

// formatStatus returns a status as text: the verdict, a table of the members, and the problems.
func formatStatus(report statusReport, now time.Time) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %s\n", report.Word, report.Sentence)
	problems := verdict.Condense(report.Problems)
	if report.StatesFirstProblem() {
		writeAdvice(&b, problems[0])
		problems = problems[1:]
	}
	if keys := countConflicts(report.Views); keys > 0 {
		fmt.Fprintf(&b, "%s conflicting values; list them with 'snakes conflicts'\n",
			text.Count(keys, "key has", "keys have"))
	}
	b.WriteString("\n")
	cluster := bestView(report.Views)
	if cluster == nil {
		return b.String()
	}
	fmt.Fprintf(&b, "cluster %s: %s, %d alive, quorum %d",
		cluster.Cluster, text.Pluralize(cluster.Known, "member"), cluster.Alive, cluster.Quorum)
	if replicas := verdict.DescribeReplicas(cluster.Members); replicas != "" {
		b.WriteString(", " + replicas)
	}
	if report.protection != "" {
		b.WriteString(", " + report.protection)
	}
	b.WriteString("\n")
	if len(cluster.AtomicDatabases) > 0 {
		fmt.Fprintf(&b, "databases: %s\n", text.FormatRanges(cluster.AtomicDatabases))
	}
	b.WriteString(describeBackups(report.LastBackup, cluster.Backups.Interval))
	writeMemberTable(&b, report.Views, now)
	for _, p := range problems {
		fmt.Fprintf(&b, "\n%s  %s\n", p.Label(), p.What)
		writeAdvice(&b, p)
	}
	if report.Word != verdict.OK && report.Word != verdict.Insecure {
		b.WriteString("\nFor troubleshooting, see node/docs/emergencies.md at https://github.com/protocol7/snakes\n")
	}
	return b.String()
}

// writeAdvice writes the details of a problem, and what to do about it.
func writeAdvice(w io.Writer, p verdict.Problem) {
	if p.Table != nil {
		rows := []string{"  " + strings.ToUpper(strings.Join(p.Table.Columns, "\t"))}
		for _, row := range p.Table.Rows {
			rows = append(rows, "  "+strings.Join(row, "\t"))
		}
		fmt.Fprint(w, cli.AlignColumns(rows))
	}
	fmt.Fprintf(w, "  %s\n", p.Do)
	if p.Command != "" {
		fmt.Fprintf(w, "  $ %s\n", p.Command)
	}
	if last := p.LastResort; last != nil {
		fmt.Fprintf(w, "  %s\n  $ %s\n", last.Do, last.Command)
	}
}

// countConflicts returns the highest number of conflicting keys that any node reports.
func countConflicts(views []nodeView) int {
	keys := 0
	for _, v := range views {
		if v.Members != nil {
			keys = max(keys, v.Members.Conflicts)
		}
	}
	return keys
}

// bestView returns the response of the first writable node, or else the first response. It returns
// nil if no node responded.
func bestView(views []nodeView) *client.Members {
	var best *client.Members
	for _, v := range views {
		if v.Members != nil && (best == nil || v.Members.Writable && !best.Writable) {
			best = v.Members
		}
	}
	return best
}

func writeMemberTable(b io.Writer, views []nodeView, now time.Time) {
	members := make(map[string]client.Member)   // by id
	answers := make(map[string]*client.Members) // each member's response, by ID
	for _, v := range views {
		if v.Members == nil {
			continue
		}
		answers[v.ID] = v.Members
		for _, m := range v.Members.Members {
			if before, known := members[m.ID]; known {
				m = mergeMember(before, m, m.ID == v.ID)
			}
			members[m.ID] = m
		}
	}
	skewOf := measureSkews(views)
	var rows []string
	addRow := func(name string, layout []string, cells ...string) {
		rows = append(rows, strings.Join(slices.Concat([]string{name}, layout, cells), "\t"))
	}
	byName := func(a, b client.Member) int { return strings.Compare(a.Name+" "+a.ID, b.Name+" "+b.ID) }
	nodes := verdict.WithoutRefilled(slices.SortedFunc(maps.Values(members), byName))
	layoutNames, layoutOf := verdict.LayoutColumns(nodes)
	addRow("NAME", layoutNames, "ADDRESS", "STATE", "FOR", "READY", "WRITES", "SEES", "KEYS", "BEHIND", "BLOCKS",
		"SKEW", "DISK", "VERSION")
	listed := selectRows(nodes, answers)
	for _, m := range listed {
		ready := "-"
		writes := "-"
		sees := "-"
		disk := "-"
		if own := answers[m.ID]; own != nil {
			ready = yesOrNo(len(own.Unready) == 0)
			writes = yesOrNo(own.Writable)
			sees = fmt.Sprintf("%d/%d", own.Alive, own.Known)
			disk = formatDisk(own.Disk)
			if size := own.Disk.Archived >> 20; size > 0 {
				disk += fmt.Sprintf(", %dMiB in aside/", size)
			}
		}
		addRow(m.Name, layoutOf(m), m.Address, formatState(m), text.Ago(now.Sub(m.Since)), ready, writes, sees,
			fmt.Sprint(m.Keys), fmt.Sprint(m.Behind), fmt.Sprint(m.Blocks), skewOf(m.ID), disk, m.Version)
	}
	fmt.Fprint(b, cli.AlignColumns(rows))
	if omitted := len(nodes) - len(listed); omitted > 0 {
		fmt.Fprintf(b, "and %s; 'snakes members' lists all nodes\n", text.Pluralize(omitted, "more replica"))
	}
}

// maxReplicaRows is the number of replicas that the table of 'snakes status' lists.
const maxReplicaRows = 5

// selectRows returns the nodes for the table: all members and learners, followed by the replicas that
// are most likely to need attention. answers has the responses of the nodes, by id.
func selectRows(nodes []client.Member, answers map[string]*client.Members) []client.Member {
	var rows, unready, ready, down []client.Member
	for _, m := range nodes {
		own := answers[m.ID]
		switch {
		case !m.IsReplica():
			rows = append(rows, m)
		case m.State == "failed" || m.State == "stopped":
			down = append(down, m)
		case m.State != "alive" || own != nil && len(own.Unready) > 0:
			unready = append(unready, m)
		default:
			ready = append(ready, m)
		}
	}
	replicas := slices.Concat(unready, down, ready)
	return append(rows, replicas[:min(len(replicas), maxReplicaRows)]...)
}

// mergeMember combines two reports about a member. isOwn means that m comes from the member itself,
// and so takes precedence. For the figures that peers measure, the worst value wins.
func mergeMember(before, m client.Member, isOwn bool) client.Member {
	merged := before
	if isOwn {
		merged = m
	}
	merged.Behind = max(m.Behind, before.Behind)
	merged.Blocks = max(m.Blocks, before.Blocks)
	return merged
}

// measureSkews returns a function that formats a live member's clock offset from the median. With
// the median as reference, a single wrong clock stands out.
func measureSkews(views []nodeView) func(id string) string {
	skews := make(map[string]float64) // in milliseconds, relative to the reporting node
	if m := bestView(views); m != nil {
		for _, other := range m.Members {
			if other.State != "failed" && other.State != "stopped" {
				skews[other.ID] = other.ClockSkew
			}
		}
	}
	sorted := slices.Sorted(maps.Values(skews))
	return func(id string) string {
		skew, known := skews[id]
		if !known {
			return "-"
		}
		return formatSkew(time.Duration((skew - sorted[(len(sorted)-1)/2]) * float64(time.Millisecond)))
	}
}

// formatSkew formats a clock offset, such as "-1.5ms" or "7m0s".
func formatSkew(d time.Duration) string {
	if d.Abs() < time.Second {
		return fmt.Sprintf("%.1fms", d.Round(100*time.Microsecond).Seconds()*1000) // rounding first avoids -0.0
	}
	return d.Round(time.Second).String()
}

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// formatState returns the state of a member, with its progress while it catches up.
func formatState(m client.Member) string {
	if m.Progress != nil && m.Progress.Offered > 0 {
		return fmt.Sprintf("%s(%d/%d)", m.State, m.Progress.Pulled, m.Progress.Offered)
	}
	return m.State
}

// formatDisk returns the most important problem of a disk, or else its free space.
func formatDisk(d client.Disk) string {
	switch {
	case d.Latched:
		return "FAILED"
	case d.Hangs:
		return "HANGS"
	case d.Full:
		return "FULL"
	case d.Damaged > 0:
		return fmt.Sprintf("%d damaged", d.Damaged)
	case d.Size == 0:
		return "ok"
	}
	if of, percent := d.Scarce(); of == "inodes" {
		return fmt.Sprintf("%d%% of inodes free", percent)
	}
	return fmt.Sprintf("%.1fGiB(%d%%) free", float64(d.Free)/(1<<30), d.Free*100/d.Size)
}

// describeBackups returns the line about the last backup. It is empty if there is neither a backup
// nor a schedule.
func describeBackups(last *client.BackupInfo, interval float64) string {
	schedule := ""
	if interval > 0 {
		schedule = "; scheduled every " + text.AgoSeconds(interval)
	}
	switch {
	case last != nil:
		return fmt.Sprintf("last backup: %s (%s ago) by %s, %s, %d bytes%s\n", last.Time.UTC().Format(time.RFC3339),
			text.AgoSeconds(last.Age), cli.Printable(last.Node), text.Pluralize(last.Keys, "key"),
			last.Size, schedule)
	case interval > 0:
		return "last backup: none yet" + schedule + "\n"
	}
	return ""
}
