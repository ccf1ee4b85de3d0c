// Snakes is a replicated key-value store. This command runs a node, and is also the client for
// running nodes.
//
// node/docs/reference/cli.md lists the commands, node flags and exit codes. Its tables are generated from
// the help.
//
// Package node runs the node, and package node/client sends the requests. The longer commands run in
// the packages transfer, backupcmd, checkcmd and benchcmd below internal. This package handles flags,
// environment variables, signals, output and exit codes.
//
// # Node configuration
//
// A flag overrides its environment variable, which overrides the default. The variable's name is
// SNAKES_ followed by the flag's name in upper case, with underscores for hyphens. There is no
// configuration file.
//
// An empty variable counts as unset, and quotes around its value are removed. An empty flag,
// however, is an error, because it may come from an unset shell variable and must not silently
// select the default. The command warns about variables whose names look like typos. Kubernetes
// sets SNAKES_PORT to tcp://... for a service named snakes; the node logs one line and ignores that
// value. Any other invalid value is a fatal error.
//
// Except for SNAKES_PASSWORD, a node takes its secrets as file paths, because other users can see a
// process's arguments and environment. A node reloads its secret, token and certificate files when they
// change, and immediately on SIGHUP. A node without such files exits when its terminal is closed,
// unless it was started with nohup. SIGHUP does not stop a node that runs without a terminal.
//
// Logging never blocks a node. Lines that cannot be written to standard error are dropped and
// counted in the metrics; see logBuffer. With --log-format json, every line on a node's standard
// error is a JSON object, including the banner, the logs of libraries and the error with which it
// exits. Only the Go runtime still writes text, such as the stack traces of a crash.
//
// # Client commands
//
// --server URL[,URL] or SNAKES_SERVER lists the nodes to contact. The client fails over to the next
// node only if the previous one does not respond, and for a write only if it has had no effect; see
// package node/client. So that it can be sent again, a value from standard input (up to 256 MiB) is
// read completely first, and nothing is sent if reading fails. Empty input is stored only if the
// user passed "-", again as a guard against unset shell variables. A VALUE that starts with a dash
// must follow "--".
//
// Without a server, commands find the node of this machine, its certificate and its token. That token
// is sent to no other server; see localServer.
//
// Data goes to standard output and messages go to standard error. With -o json, the API's response is
// printed unchanged, and so is an error response on standard error. put and delete print nothing if all
// members took part, and otherwise list the members that did not. On a terminal, a newline is appended
// to a value that lacks one.
//
// drain, undrain, leave and recover act on a single node, so they accept only one server. leave
// polls the node and the other members until no member lists the node any more. --timeout limits
// each of those requests, not the total wait.
//
// leave, forget, recover, bench and bulk deletes prompt for confirmation. Without a terminal they
// require --yes.
//
// # Signals
//
// The first SIGTERM or Ctrl-C starts a graceful shutdown, and the second exits immediately. A node and
// the demo then exit with 0. Only SIGTERM makes a node wait for its load balancers.
package main
