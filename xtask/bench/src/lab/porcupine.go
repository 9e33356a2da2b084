// Porcupine's side of `cargo xtask bench lab`. Its arguments and output are those of check-bench.
package main

import (
	"encoding/json"
	"hash/maphash"
	"math"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/anishathalye/porcupine"
)

type line struct {
	F, Key, Outcome   string
	Value, Result     any
	Invoked, Returned int64
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func step(state, input, _ any) (bool, any) {
	op := input.(*line)
	text, _ := state.(string)
	switch op.F {
	case "read":
		return op.Result == state, state
	case "get":
		return op.Result == text, state
	case "append":
		return true, text + op.Value.(string)
	case "cas":
		pair := op.Value.([]any)
		if pair[0] == state {
			return op.Result != false, pair[1]
		}
		return op.Result == false || op.Outcome == "info", state
	}
	return true, op.Value
}

func byKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	keys := map[string][]porcupine.Operation{}
	for _, op := range history {
		key := op.Input.(*line).Key
		keys[key] = append(keys[key], op)
	}
	for _, part := range keys {
		parts = append(parts, part)
	}
	return parts
}

// Like our checker, it leaves out failed operations and reads without a result.
func read(path string) (history []porcupine.Operation) {
	for decoder := json.NewDecoder(must(os.Open(path))); decoder.More(); {
		op := new(line)
		must(op, decoder.Decode(op))
		if op.Outcome == "info" && op.F != "read" && op.F != "get" {
			op.Returned = math.MaxInt64
		} else if op.Outcome != "ok" {
			continue
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Invoked, Return: op.Returned})
	}
	return history
}

func cpu() float64 {
	var usage syscall.Rusage
	must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func main() {
	history := read(os.Args[1])
	timeout := must(time.ParseDuration(os.Args[2] + "s"))
	maxBytes := must(strconv.ParseUint(os.Args[3], 10, 64))
	seed := maphash.MakeSeed()
	model := porcupine.Model{
		Partition: byKey,
		Init:      func() any { return nil },
		Step:      step,
		Hash:      func(state any) uint64 { return maphash.Comparable(seed, state) },
	}
	results := make(chan porcupine.CheckResult)
	// Porcupine has no memory limit of its own.
	go func() {
		var memory runtime.MemStats
		for memory.HeapAlloc < maxBytes {
			time.Sleep(200 * time.Millisecond)
			runtime.ReadMemStats(&memory)
		}
		results <- porcupine.Unknown
	}()
	verdicts := map[porcupine.CheckResult]string{
		porcupine.Ok: "valid", porcupine.Illegal: "invalid", porcupine.Unknown: "unknown",
	}
	started, cpuBefore := time.Now(), cpu()
	go func() { results <- porcupine.CheckOperationsTimeout(model, history, timeout) }()
	result := <-results
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]any{
		"verdict": verdicts[result],
		"wall":    time.Since(started).Seconds(),
		"cpu":     cpu() - cpuBefore,
		"status":  string(must(os.ReadFile("/proc/self/status"))),
	}))
}
