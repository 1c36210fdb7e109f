package main

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
)

// machine returns a short description of the hardware and of Go's runtime.
func machine() string {
	words := []string{fmt.Sprintf("%d cores", runtime.NumCPU())}
	if model := findInFile("/proc/cpuinfo", `model name\s*: (.*)`); model != "" {
		words[0] += " (" + model + ")"
	}
	if kib, err := strconv.Atoi(findInFile("/proc/meminfo", `MemTotal:\s*(\d+)`)); err == nil {
		words = append(words, fmt.Sprintf("%d GiB", (kib+1<<19)>>20))
	}
	threads := fmt.Sprintf("GOMAXPROCS=%d", runtime.GOMAXPROCS(0))
	return strings.Join(append(words, runtime.GOOS+"/"+runtime.GOARCH, runtime.Version(), threads), ", ")
}

// load returns the one-minute load average, if it is available.
func load() string {
	if l := findInFile("/proc/loadavg", `^(\S+)`); l != "" {
		return l
	}
	return "unknown"
}

// findInFile extracts a value from a file that exists only on Linux.
func findInFile(file, pattern string) string {
	raw, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	if match := regexp.MustCompile(pattern).FindSubmatch(raw); match != nil {
		return strings.TrimSpace(string(match[1]))
	}
	return ""
}
