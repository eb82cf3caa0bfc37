// Package exportfile has what the exports of entities and of replicated stores share: they are files or pipes with
// one JSON object on each line, in any encoding and with any line ends that package textfile accepts.
package exportfile
