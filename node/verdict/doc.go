// Package verdict summarizes the health of a cluster in one sentence, and suggests a next step for
// each problem.
//
// This package is not a public API and may change in any release.
//
// The verdict is a pure function of the nodes' views ([client.View]); the package sends no
// requests. The CLI collects the views with [client.Client.Survey]. A node uses only its own view.
//
// # Terms
//
//   - responding node: a node that returned a view.
//   - separated: two responding nodes are separated if each considers the other failed or suspect,
//     or does not know it. Nodes that are joining or catching up have not met all other nodes yet,
//     and never count as separated.
//   - side: a set of responding nodes that are connected, directly or through other nodes.
//
// # Invariants
//
//   - The [Word] of a [Verdict] is that of its worst problem, or [OK] if there is none.
//   - Every [Problem] has a stable [Code], which the manual lists.
//   - Every [Problem] describes a fix. Its command, if any, can be pasted into a shell. If the
//     nodes require a token or use a certificate that the system does not trust, the user adds the
//     corresponding flags or sets SNAKES_TOKEN and SNAKES_CACERT.
//   - A replica that is starting, stopping, down or slow never affects the word.
//   - The order of the views does not matter, unless no node responds.
//
// # Conflicting views
//
// A node's report about itself takes precedence over other nodes' reports about it. Among those,
// reports that it is down take precedence, and then the report of the node that has seen it in that
// state for longest. A node that does not respond counts as down only if a responding node reports
// it as down, because the members may be able to reach a node that this machine cannot.
//
// A single view cannot reveal a network partition, or that other nodes consider the viewing node
// failed.
//
// # Example
//
//	views, err := c.Survey(ctx)
//	...
//	v := verdict.Of(views, time.Now())
//	fmt.Println(v.Word, v.Sentence)
package verdict
