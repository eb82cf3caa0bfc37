// Package tidy holds the tests that keep the repository in order. It exports
// nothing and nothing imports it.
//
// The tables in rules_test.go list the modules and the imports that each
// package is allowed. The other files check the tree against them:
//
//   - modules: every go.mod is known, its go line, requirements and replaces
//     are as the table says, and go.work lists it or must not; a package that
//     two modules share by a copy is the same in both;
//   - imports: the dependency rules of docs/internals/architecture.md, the packages
//     that must not use the network, the clock or a lock, and the modules that are
//     linked;
//   - sources: sizes, doc comments, no init, no skipped or sleeping test,
//     ASCII, struct fields that are private to a group of files;
//   - documents: links, anchors, commands, code blocks and paths resolve, and
//     benchmark summaries agree with the generated tables;
//   - pictures: images and diagrams have alternative text, and images are small;
//   - references: the pages that comments, messages, scripts and alerts name exist.
//
// A check is a function from a file tree to findings. Each runs on the real tree,
// and on small trees with an injected fault to prove that it can fail. Those trees
// are defined in the tests, because a testdata directory with a go.mod would be
// left out of the module's zip file.
//
// The tests also pass on the root module alone, as in a module cache. Checks that
// need the whole repository run only if it is present.
package tidy
