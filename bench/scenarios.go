package main

// all lists the scenarios in table order.
var all scenarios

func init() {
	all = scenarios{
		{name: "empty", about: "an empty cluster, 1 to 2 members", run: runEmpty},
		{name: "data", about: "data that is received as a snapshot, 1 to 2 members", run: runData},
		{name: "writes", about: "1.6 million small keys and two writers, 1 to 2 members", run: runWrites},
		{name: "four", about: "four joiners at once, 1 to 5 members", run: runFour},
		{name: "dead", about: "a first read with endpoints that refuse connections, hang or drop packets", run: runDead},
		{name: "wait", about: "a catch-up of ten minutes, in virtual time", run: runWait},
		{name: "many", about: "joins that wait in one process", run: runMany},
		{name: "import", about: "the size of a program that imports the library", run: runImport},
		{name: "three", about: "64 MiB and two writers, 3 to 4 members", full: true, run: runThree},
		{name: "link", about: "64 MiB over a link of 2 MiB/s, 1 to 2 members", full: true, run: runLink},
	}
}
