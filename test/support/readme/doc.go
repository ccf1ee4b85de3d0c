// Package readme runs the commands in a Markdown file and compares their output with the output
// shown in the file. The caller builds the binary, puts it on the PATH and chooses the file.
//
//	blocks, err := readme.Parse(markdown)
//	...
//	err = readme.Run(ctx, blocks, readme.Options{Path: "/tmp/bin", Logf: t.Logf})
//
// This package is not a public API and may change in any release.
//
// # Console blocks
//
// A console block is a fenced code block with the info string "console". All blocks in a file run
// in order, in one shell and one working directory, as if a reader had pasted them.
//
// A line that starts with "$ " is a command. A trailing backslash continues it on the next line,
// where a leading "> " is removed. The lines up to the next command are its expected output, with
// standard output and standard error combined:
//
//   - "..." matches any text within a line. On a line of its own, it matches any number of lines.
//   - Trailing whitespace, a final newline and trailing empty lines are ignored.
//   - If no output is shown, the command must print nothing.
//
// A command must succeed, unless a trailing comment such as "# exit 3" specifies another exit code.
// A command that ends in " &" runs in the background. The run continues once that command responds
// (see Options.AwaitReady) and its log contains the lines shown.
//
// # Directives
//
// A directive is an HTML comment on its own line before a block:
//
//	<!-- readme: skip -->          do not run the block
//	<!-- readme: background -->    run each command as if it ended in " &", as in its own terminal
//	<!-- readme: eventually -->    retry each command until its output matches, for up to Options.Patience
//	<!-- readme: on NAME -->       run the block only if Options.On is NAME; it is for another kind of machine
//	<!-- readme: fresh -->         first stop all background commands and switch to a new empty directory;
//	                               "fresh background" combines both directives
//	<!-- readme: file NAME -->     write the block, of any kind, to a file in the working directory
//
// Unknown directives, console blocks without a command and unterminated blocks are errors, so that
// a typo cannot leave a command untested.
//
// # Library settings
//
// Settings returns the code with which the manual connects a library, for tests that run it in
// the library's own language.
//
// # Processes
//
// All processes are stopped when Run returns. They are also stopped if the calling process dies,
// because the shell kills its jobs when its input is closed. The package requires bash.
package readme
